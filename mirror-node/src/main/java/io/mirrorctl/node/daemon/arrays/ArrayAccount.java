package io.mirrorctl.node.daemon.arrays;

import com.google.common.base.Ascii;
import com.google.common.collect.ImmutableList;
import io.mirrorctl.cluster.ClusterArray;
import io.mirrorctl.core.Mirror;
import io.mirrorctl.core.array.ArrayStatus;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.readd.DiskFailureCause;
import io.mirrorctl.node.answer.ReportedState.OfSync;
import io.mirrorctl.node.daemon.SyncState;
import java.util.Comparator;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.TreeMap;
import java.util.UUID;
import java.util.stream.Stream;

/**
 * Combines this node's knowledge of an array with the {@link ArrayObservation}s of the other nodes,
 * so that every node reports the progress of a rebuild and the cause of a failure. The observations
 * are a few seconds old, so only displays may use the results.
 *
 * <p>Threading: any thread. No method waits for I/O.
 */
public final class ArrayAccount {
  private static final int MAX_PUBLISHED_CAUSE = 1000;

  private final Mirror mirror;
  private final UUID uuid;

  /** The states that assembly derived from the superblocks, which do not record any cause. */
  private final ImmutableList<MemberState> initialStates;

  private volatile List<ArrayObservation> peers = List.of();

  ArrayAccount(Mirror mirror) {
    ArrayStatus status = mirror.array().status();
    this.mirror = mirror;
    this.uuid = status.uuid();
    this.initialStates =
        ImmutableList.copyOf(
            status.members().stream().map(ArrayStatus.MemberStatus::state).toList());
  }

  /** Returns what this node, which has the given name, has to report to the others. */
  public Optional<ArrayObservation> observe(String node) {
    Map<UUID, String> failures = new TreeMap<>();
    ArrayStatus status = mirror.array().status();
    for (ArrayStatus.MemberStatus member : status.members()) {
      if (member.state() instanceof MemberState.Faulty faulty && wasSeenHere(faulty)) {
        failures.put(
            member.deviceUuid(), Ascii.truncate(faulty.cause(), MAX_PUBLISHED_CAUSE, "..."));
      }
    }
    Optional<SyncState> sync = ownSync();
    boolean dirty = status.dirtyChunks() > 0;
    return sync.isEmpty() && failures.isEmpty() && !dirty
        ? Optional.empty()
        : Optional.of(new ArrayObservation(uuid, node, sync, failures, dirty));
  }

  /** Replaces the observations of the other nodes. Those of other arrays are ignored. */
  public void update(List<ArrayObservation> observations) {
    peers = observations.stream().filter(one -> one.uuid().equals(uuid)).toList();
  }

  /**
   * Returns why a member has failed, or empty if it is not faulty. If no running node has seen the
   * failure, the result is the less specific cause in the failure record.
   */
  public Optional<String> causeOf(ArrayStatus.MemberStatus member) {
    if (!(member.state() instanceof MemberState.Faulty faulty)) {
      return Optional.empty();
    }
    if (!(mirror instanceof ClusterArray) || faulty.equals(MemberState.Faulty.REPLACED)) {
      return Optional.of(faulty.cause());
    }
    String finding = initialStates.contains(faulty) ? "; " + faulty.cause() : "";
    // If several nodes have seen the failure, all of them choose the most detailed description.
    return Optional.of(
        Stream.concat(
                Stream.of(faulty).filter(this::wasSeenHere).map(MemberState.Faulty::cause),
                peers.stream()
                    .flatMap(peer -> Stream.ofNullable(peer.failures().get(member.deviceUuid()))))
            .max(Comparator.comparingInt(String::length).thenComparing(Comparator.naturalOrder()))
            .or(() -> recordedCause(member.disk()))
            .map(cause -> cause + finding)
            .orElse(faulty.cause()));
  }

  /** Returns whether another node reports dirty chunks in its bitmap slot. */
  boolean isDirtyElsewhere() {
    return peers.stream().anyMatch(ArrayObservation::dirty);
  }

  /** Returns the progress of the current rebuild, whichever node performs it. */
  public Optional<SyncState> rebuild() {
    return Stream.concat(ownSync().stream(), peerSyncs())
        .filter(sync -> OfSync.RECOVERY.matches(sync.action()))
        .findFirst()
        .filter(_ -> ArrayStatusReportBuilder.isRebuilding(mirror.array().status()));
  }

  /** Adds the progress to the work of another node, if that node has published it. */
  SyncState withProgress(SyncState work) {
    return peerSyncs()
        .filter(sync -> sync.node().equals(work.node()) && kind(sync).equals(kind(work)))
        .findFirst()
        .orElse(work);
  }

  /** Returns the action as far as the resync lock reveals it. */
  private static String kind(SyncState sync) {
    if (OfSync.REPAIR.matches(sync.action())) {
      return OfSync.CHECK.word();
    }
    return OfSync.RECOVERY.matches(sync.action()) ? OfSync.RESYNC.word() : sync.action();
  }

  private Optional<SyncState> ownSync() {
    return mirror.sync().progress().map(ArrayStatusReportBuilder::progress);
  }

  private Stream<SyncState> peerSyncs() {
    return peers.stream().flatMap(peer -> peer.sync().map(sync -> sync.by(peer.node())).stream());
  }

  private boolean wasSeenHere(MemberState.Faulty state) {
    return !state.equals(MemberState.Faulty.BY_PEER) && !initialStates.contains(state);
  }

  private Optional<String> recordedCause(String disk) {
    return mirror.array().reAdd().unusedDisks().stream()
        .filter(unused -> unused.disk().equals(disk) && unused.cause() != DiskFailureCause.UNKNOWN)
        .map(unused -> unused.cause().description())
        .findFirst();
  }
}
