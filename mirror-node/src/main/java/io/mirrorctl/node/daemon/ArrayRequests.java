package io.mirrorctl.node.daemon;

import static java.util.Objects.requireNonNull;

import com.fasterxml.jackson.annotation.JsonInclude;
import com.fasterxml.jackson.annotation.JsonTypeName;
import io.mirrorctl.node.daemon.NodeRequest.Nothing;
import io.mirrorctl.node.daemon.NodeRequest.Query;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.UUID;

/** The requests that find, stop and describe arrays. See {@link NodeRequest}. */
interface ArrayRequests {

  /**
   * Assembles the configured arrays. If no array is configured, the node assembles the arrays that
   * it finds by scanning disks.
   */
  @JsonTypeName("scan")
  record Scan() implements NodeRequest<DiskScanResult> {}

  /**
   * Records a running array so that it starts automatically. If the array is shared, it starts on
   * all nodes.
   */
  @JsonTypeName("remember")
  record Remember(String array) implements NodeRequest<Nothing> {
    public Remember {
      ArrayNameValidator.check(array);
    }
  }

  /**
   * Stops an array and deletes the record that {@link Remember} created, so that the array no
   * longer starts automatically.
   */
  @JsonTypeName("forget")
  record Forget(String array) implements NodeRequest<Nothing> {
    public Forget {
      ArrayNameValidator.check(array);
    }
  }

  /** Lists the arrays that the node assembles when it starts. */
  @JsonTypeName("autostart")
  record Autostart() implements Query<AutostartNames> {}

  /**
   * Reports the state of a shared array on the other nodes. Nodes of earlier releases reject this
   * request.
   *
   * @param uuid the array's UUID; by default, that of the running array with this name
   * @param assumeShared whether to report even if this node no longer knows the array as shared
   */
  @JsonTypeName("placement")
  record Placement(String array, Optional<UUID> uuid, boolean assumeShared)
      implements Query<ArrayPlacement> {
    public Placement {
      ArrayNameValidator.check(array);
    }
  }

  /**
   * Reports which host has each array attached, by array name. Nodes of earlier releases reject
   * this request.
   */
  @JsonTypeName("holders")
  record Holders() implements Query<Map<String, ArrayHolder>> {}

  /** Stops an array. The response is sent once the array's disks have been closed. */
  @JsonTypeName("stop")
  record Stop(String array) implements NodeRequest<Nothing> {
    public Stop {
      ArrayNameValidator.check(array);
    }
  }

  /** Reports the state of an array. */
  @JsonTypeName("detail")
  record Detail(String array) implements Query<ArrayDetail> {
    public Detail {
      ArrayNameValidator.check(array);
    }
  }

  /**
   * Lists all arrays.
   *
   * @param setNames whether a node of release 0.6 includes the name that is stored in each array's
   *     superblocks; later releases always do
   */
  @JsonTypeName("status")
  record Status(@JsonInclude(JsonInclude.Include.NON_DEFAULT) boolean setNames)
      implements Query<List<ArraySummary>> {
    /** Creates a request for a caller that does not need the names in the superblocks. */
    public Status() {
      this(false);
    }
  }

  /**
   * Waits until the array has reached the state that {@code until} specifies.
   *
   * @param timeoutMillis the time after which the request fails; empty for no timeout
   */
  @JsonTypeName("wait")
  record Wait(String array, Until until, OptionalLong timeoutMillis) implements Query<ArrayDetail> {
    public Wait {
      ArrayNameValidator.check(array);
      requireNonNull(until, "until");
    }

    /** The state to wait for. */
    public enum Until {
      /**
       * No copy or check is running, and nothing remains to be copied. The node might still be
       * computing checksums.
       */
      IDLE,
      /** The array is idle, and every role has an in-sync member. */
      IN_SYNC,
      /**
       * The array is idle, and all data has checksums. Nodes of earlier releases reject this value.
       */
      CHECKSUMS
    }
  }
}
