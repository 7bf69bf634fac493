package io.mirrorctl.node.daemon;

import static java.util.Objects.requireNonNull;

import com.fasterxml.jackson.annotation.JsonIgnoreProperties;
import com.fasterxml.jackson.annotation.JsonInclude;
import com.fasterxml.jackson.annotation.JsonSetter;
import com.fasterxml.jackson.annotation.JsonTypeName;
import com.fasterxml.jackson.annotation.Nulls;
import io.mirrorctl.core.env.Api;
import java.time.Instant;
import java.util.List;
import java.util.Optional;
import java.util.UUID;

/**
 * A {@link NodeRequest} about returning a volume to one of its snapshots; see
 * docs/protocols/rollback.md. Nodes of earlier releases reject these requests.
 *
 * @param <A> the type of the node's response
 */
public sealed interface VolumeRollback<A> extends NodeRequest.OfVolumes<A> {
  /** Whether a rollback first takes a snapshot with which it can be undone. */
  @Api
  enum Undo {
    /** The rollback takes the snapshot, and fails if it cannot. */
    SNAPSHOT,
    /** The current data is lost. This also works on a damaged volume, but reads all data. */
    NONE
  }

  /** What the caller knows about the iSCSI initiators that have not logged out. */
  @Api
  enum Initiators {
    /** They may return with cached data, so the rollback is refused. */
    MAY_RETURN,
    /** Their hosts have been shut down or restarted, or have closed the disk. */
    STOPPED
  }

  /**
   * Performs the checks of a {@link Run} that read no data, and changes nothing.
   *
   * @param detaching the host on which the caller will detach the volume after pausing its failover
   */
  @JsonTypeName("check-rollback")
  record Check(
      SnapshotName snapshot,
      boolean noUndo,
      Optional<String> detaching,
      @JsonInclude(JsonInclude.Include.NON_DEFAULT) @JsonSetter(nulls = Nulls.AS_EMPTY)
          boolean initiatorsStopped)
      implements VolumeRollback<Plan> {
    /** Creates a request that treats initiators as {@link Initiators#MAY_RETURN}. */
    public Check(SnapshotName snapshot, boolean noUndo, Optional<String> detaching) {
      this(snapshot, noUndo, detaching, false);
    }

    public Check {
      requireNonNull(snapshot, "no snapshot given");
    }
  }

  /**
   * What a rollback would do.
   *
   * @param snapshot {@code VOLUME@NAME}
   * @param uuid the UUID of the snapshot
   * @param time the time of the snapshot
   * @param volumeBytes the size that the volume keeps. Its part beyond the snapshot becomes zeroes
   * @param incomplete whether an earlier rollback was interrupted
   * @param takesUndo whether the current data would be kept as a snapshot
   * @param luns describes each LUN that presents the volume
   */
  @Api
  @JsonIgnoreProperties(ignoreUnknown = true)
  record Plan(
      String snapshot,
      UUID uuid,
      Instant time,
      long volumeBytes,
      long snapshotBytes,
      boolean incomplete,
      boolean takesUndo,
      List<String> luns) {}

  /**
   * Rolls back a volume that has no client. The request has no time limit. If the client
   * disconnects, the rollback is cancelled, unless it has begun to write.
   */
  @JsonTypeName("rollback")
  record Run(
      SnapshotName snapshot,
      boolean noUndo,
      @JsonInclude(JsonInclude.Include.NON_DEFAULT) @JsonSetter(nulls = Nulls.AS_EMPTY)
          boolean initiatorsStopped)
      implements VolumeRollback<Result> {
    /** Creates a request that treats initiators as {@link Initiators#MAY_RETURN}. */
    public Run(SnapshotName snapshot, boolean noUndo) {
      this(snapshot, noUndo, false);
    }

    public Run {
      requireNonNull(snapshot, "no snapshot given");
    }
  }

  /** A stage of a rollback. */
  enum Phase {
    WAITING,
    UNDO_SNAPSHOT,
    VERIFYING,
    WRITING
  }

  /** The progress within a phase. The total is 0 if it is unknown. */
  record Progress(Phase phase, long doneBytes, long totalBytes) {}

  /**
   * A rollback that has finished.
   *
   * @param snapshot {@code VOLUME@NAME}
   * @param undo the snapshot of the replaced data, which an interrupted rollback may have taken
   * @param writtenBytes the size of the blocks that have changed
   * @param undoMillis the time for taking the undo snapshot
   * @param rollbackMillis the time for everything else
   * @param faults describes each copy of a snapshot in which a fault was found and bypassed
   */
  @Api
  @JsonIgnoreProperties(ignoreUnknown = true)
  record Result(
      String snapshot,
      Optional<String> undo,
      long writtenBytes,
      long undoMillis,
      long rollbackMillis,
      List<String> faults) {}

  /** Lets clients use the mixture of old and new data that an interrupted rollback has left. */
  @JsonTypeName("accept-incomplete")
  record Accept(String array) implements VolumeRollback<NodeRequest.Outcome> {
    public Accept {
      ArrayNameValidator.check(array);
    }
  }

  /** Queries whether a running array is incomplete. */
  @JsonTypeName("rollback-state")
  record State(String array) implements VolumeRollback<Status> {
    public State {
      ArrayNameValidator.check(array);
    }
  }

  /** Whether an array is incomplete, with the snapshots of its rollback if they are known. */
  @JsonIgnoreProperties(ignoreUnknown = true)
  record Status(
      boolean incomplete,
      Optional<String> snapshot,
      Optional<String> undo,
      @JsonInclude(JsonInclude.Include.NON_DEFAULT) @JsonSetter(nulls = Nulls.AS_EMPTY)
          boolean demoted) {

    /** Creates the status of an array that is not demoted. */
    public Status(boolean incomplete, Optional<String> snapshot, Optional<String> undo) {
      this(incomplete, snapshot, undo, false);
    }
  }
}
