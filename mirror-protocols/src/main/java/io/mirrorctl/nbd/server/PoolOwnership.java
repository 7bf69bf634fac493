package io.mirrorctl.nbd.server;

import com.google.errorprone.annotations.concurrent.GuardedBy;
import io.mirrorctl.core.block.StateFile;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.TextRecordReader;
import io.mirrorctl.core.pool.PoolException;
import io.mirrorctl.core.pool.PoolException.Reason;
import io.mirrorctl.nbd.NodeIdentity;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.nio.charset.CharacterCodingException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Optional;
import java.util.UUID;

/**
 * The record of which cluster owns a served pool.
 *
 * <p>The pool's marker names a cluster, but nodes identify themselves with their cluster's UUID,
 * which changes when the cluster's state is reset. The node that has the pool in its configuration
 * therefore <em>claims</em> the pool for the current UUID. Two clusters can have the same name, so
 * a claim fails while the nodes of the previous owner have files open or keep querying the pool.
 *
 * <p>Threading: thread-safe, but calls of {@link #claim} must not overlap.
 */
final class PoolOwnership {
  private static final System.Logger LOG = System.getLogger(PoolOwnership.class.getName());
  private static final String KIND = "mirrorctl-pool-owner";

  /** How long an owner must be silent to lose the pool. Its nodes query every two seconds. */
  private static final Duration QUIET_PERIOD = Duration.ofSeconds(5);

  private record Owner(String name, UUID uuid) {}

  private final Path pool;
  private final StateFile file;
  private final DiskFencingEnforcer fences;
  private final Env env;

  @GuardedBy("this")
  private Optional<Owner> owner;

  /** The time until which the owner counts as active. */
  @GuardedBy("this")
  private long activeUntilMillis;

  /** Loads the record. An invalid record counts as missing, because the next claim replaces it. */
  PoolOwnership(Path pool, Path file, DiskFencingEnforcer fences, Env env) throws IOException {
    this.pool = pool;
    this.file = new StateFile(file, StateFile.FailurePolicy.RESERVE_SPACE);
    this.fences = fences;
    this.env = env;
    this.owner = read(this.file);
    this.activeUntilMillis = env.millis();
    this.file.reserve();
    var _ = fences.restrictTo(owner.map(Owner::uuid));
  }

  private static Optional<Owner> read(StateFile file) throws IOException {
    try {
      return file.read()
          .map(text ->
              TextRecordReader.read(
                  text,
                  KIND,
                  1,
                  lines ->
                      new Owner(lines.value("cluster"), UUID.fromString(lines.value("uuid")))));
    } catch (CharacterCodingException | IllegalArgumentException e) {
      LOG.log(Level.WARNING, "ignoring the invalid record of the pool''s owner: {0}", e.toString());
      return Optional.empty();
    }
  }

  /** Withdraws the ownership if the marker now names another cluster. */
  synchronized void onMarkerRead(String cluster) {
    if (owner.isPresent() && !owner.get().name().equals(cluster)) {
      owner = Optional.empty();
      var _ = fences.restrictTo(Optional.empty());
    }
  }

  /** Checks that a node belongs to the owner, and notes that the owner is active. */
  synchronized void check(NodeIdentity node, String cluster) throws PoolException {
    if (owner.filter(current -> current.uuid().equals(node.cluster())).isEmpty()) {
      throw new PoolException(
          Reason.NOT_OWNER,
          ("pool %s belongs to cluster %s (%s), and this node to the cluster with UUID %s; if that"
                  + " is the same cluster, start the node on the pool's host")
              .formatted(
                  pool,
                  cluster,
                  owner.map(current -> "UUID " + current.uuid()).orElse("not yet claimed"),
                  node.cluster()));
    }
    activeUntilMillis = env.millis() + QUIET_PERIOD.toMillis();
  }

  /** Waits until the owner would count as inactive if it sent no further request. */
  void awaitQuietPeriod(UUID claimant) throws InterruptedException {
    long millis;
    synchronized (this) {
      boolean isOther = owner.filter(current -> !current.uuid().equals(claimant)).isPresent();
      millis = isOther ? activeUntilMillis - env.millis() : 0;
    }
    if (millis > 0) {
      env.sleep(Duration.ofMillis(millis + 1));
    }
  }

  /** Durably makes a cluster the owner. The caller has compared its name with the marker. */
  void claim(String name, UUID uuid) throws IOException {
    var next = new Owner(name, uuid);
    synchronized (this) {
      if (owner.equals(Optional.of(next))) {
        return;
      }
      boolean isActive = owner.isPresent() && env.millis() < activeUntilMillis;
      if (isActive || !fences.restrictTo(Optional.of(uuid))) {
        throw new PoolException(
            Reason.NOT_OWNER,
            ("pool %s is in use by another cluster; stop that cluster's nodes, or remove the pool"
                    + " from this node's configuration")
                .formatted(pool));
      }
      owner = Optional.empty();
    }
    var text = new TextRecordReader.Writer(KIND, 1);
    text.line("cluster", name);
    text.line("uuid", uuid);
    file.write(text.toString());
    synchronized (this) {
      owner = Optional.of(next);
    }
    LOG.log(Level.INFO, "pool {0} belongs to cluster {1} with UUID {2}", pool, name, uuid);
  }
}
