package io.mirrorctl.core.array.internal.peer;

import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.SnapshotHold;
import io.mirrorctl.core.array.internal.membership.MemberIoQuiesceGate;
import io.mirrorctl.core.array.internal.membership.MemberSet;
import io.mirrorctl.core.array.internal.membership.MemberSetManager;
import io.mirrorctl.core.bitmap.WriteIntentBitmap;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Env;
import java.io.IOException;
import java.util.Optional;

/** The implementation of {@link SnapshotHold}. */
final class LocalSnapshotHold implements SnapshotHold {
  private record Held(MemberIoQuiesceGate.LimitedPause pause, long events) {}

  private final MemberSetManager members;
  private final MemberIoQuiesceGate gate;
  private final WriteIntentBitmap bitmap;
  private final ClusterPort cluster;
  private final Env env;
  private volatile Optional<Held> held = Optional.empty();

  LocalSnapshotHold(
      MemberSetManager members,
      MemberIoQuiesceGate gate,
      WriteIntentBitmap bitmap,
      ClusterPort cluster,
      Env env) {
    this.members = members;
    this.gate = gate;
    this.bitmap = bitmap;
    this.cluster = cluster;
    this.env = env;
  }

  @Override
  public Optional<Obstacle> onAllNodes(Runnable task) throws IOException {
    Optional<Obstacle> known = obstacle();
    return known.isPresent() ? known : cluster.whilePeersHold(() -> onThisNode(task));
  }

  private Optional<Obstacle> onThisNode(Runnable task) {
    Optional<Obstacle> obstacle = begin();
    if (obstacle.isEmpty()) {
      try {
        task.run();
      } finally {
        obstacle = end();
      }
    }
    return obstacle;
  }

  @Override
  public Optional<Obstacle> begin() {
    var _ = end();
    long events = members.current().events();
    Optional<Obstacle> obstacle = obstacle();
    if (obstacle.isPresent()) {
      return obstacle;
    }
    MemberIoQuiesceGate.LimitedPause pause = gate.pauseAtMost(LIMIT, env);
    obstacle = pause.awaitDrained(DRAIN_TIMEOUT) ? obstacle() : Optional.of(Obstacle.TIMEOUT);
    if (obstacle.isPresent()) {
      boolean _ = pause.end();
    } else {
      held = Optional.of(new Held(pause, events));
    }
    return obstacle;
  }

  @Override
  public Optional<Obstacle> end() {
    Optional<Held> ending = held;
    held = Optional.empty();
    if (ending.isEmpty() || !ending.get().pause().end()) {
      return Optional.of(Obstacle.TIMEOUT);
    }
    return members.current().events() == ending.get().events()
        ? obstacle()
        : Optional.of(Obstacle.MEMBER);
  }

  private Optional<Obstacle> obstacle() {
    if (gate.isClosed() || cluster.deaths() < 0) {
      return Optional.of(Obstacle.TAKEOVER);
    }
    MemberSet set = members.current();
    if (members.hasPendingFailures()
        || set.inSync().stream()
            .map(leg -> leg.member().device())
            .anyMatch(disk ->
                !disk.isConnected()
                    || disk.isAbandoned()
                    || disk.isStalled()
                    || disk.hasWritesInDoubt())) {
      return Optional.of(Obstacle.MEMBER);
    }
    // The chunks that only a rebuild needs are identical on the in-sync members.
    return set.inSync().size() > 1
            && bitmap.hasUntrackedWrites(new SectorRange(0, set.sizeSectors()))
        ? Optional.of(Obstacle.RESYNC)
        : Optional.empty();
  }
}
