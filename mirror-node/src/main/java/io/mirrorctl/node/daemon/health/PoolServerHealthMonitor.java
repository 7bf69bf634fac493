package io.mirrorctl.node.daemon.health;

import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.NbdTls;
import io.mirrorctl.nbd.server.ServedPool;
import io.mirrorctl.node.daemon.Health;
import io.mirrorctl.node.daemon.ProblemCode;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.Future;
import java.util.stream.Stream;

/**
 * Checks the pool of a pool server periodically, and computes and logs the server's problems. The
 * nodes report the pool's space.
 *
 * <p>Threading: any thread. Only the constructor waits for the pool.
 */
public final class PoolServerHealthMonitor implements AutoCloseable {
  private static final Duration INTERVAL = Duration.ofSeconds(1);
  private static final Duration FIRST_CHECK_WAIT = Duration.ofSeconds(10);

  private final String name;
  private final ServedPool pool;
  private final Env env;
  private final AsyncProbeResultCache<Boolean> maintenance;
  private final AsyncProbeResultCache<HostResourceStatus> resources;
  private final HealthProblemTracker tracker;
  private final Future<?> timer;

  /** Starts to monitor the pool and the server's certificates, and waits for the first check. */
  public PoolServerHealthMonitor(ServedPool pool, Path directory, NbdTls tls, Env env) {
    this.name = directory.toString();
    this.pool = pool;
    this.env = env;
    List<Path> certificates =
        Stream.concat(tls.certificates().stream(), tls.clientAuthority().stream()).toList();
    this.maintenance =
        new AsyncProbeResultCache<>("pool " + name, true, Duration.ZERO, this::maintain, env);
    this.resources =
        new AsyncProbeResultCache<>(
            "certificates",
            HostResourceStatus.UNKNOWN,
            HostResourceStatus.INTERVAL,
            () -> HostResourceStatus.measure(Optional.empty(), List.of(), certificates),
            env);
    this.tracker = new HealthProblemTracker(name, _ -> {}, env);
    var cycle =
        new AsyncProbeResultCache<Boolean>(
            "the health of the pool server", true, Duration.ZERO, this::runCheckCycle, env);
    this.timer = env.repeat("check the health of the pool server", INTERVAL, cycle::refresh);
    var _ = maintenance.awaitFresh(FIRST_CHECK_WAIT);
    cycle.refresh();
  }

  private boolean maintain() throws IOException {
    try {
      pool.maintain();
      return true;
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw new InterruptedIOException("interrupted while checking pool " + name);
    }
  }

  private boolean runCheckCycle() {
    maintenance.refresh();
    resources.refresh();
    var _ = current();
    tracker.flushAnnouncements();
    return true;
  }

  /** Returns the current problems. */
  public Health current() {
    return new Health(name, tracker.update(this::collectFindings), List.of());
  }

  private List<HealthFinding> collectFindings() {
    List<HealthFinding> found = new ArrayList<>();
    pool.unavailability()
        .ifPresent(why ->
            found.add(
                new HealthFinding(
                        ProblemCode.POOL_DEGRADED,
                        "",
                        name,
                        "Pool %s is unavailable".formatted(name))
                    .detail("Cause: " + why)));
    maintenance.overdue().ifPresent(found::add);
    resources.overdue().ifPresent(found::add);
    DiskSpaceAndCertExpiryCheck.findProblems(
        List.of(
            new DiskSpaceAndCertExpiryCheck.Source(
                "", name, "this pool server", resources.latest())),
        env.wallClock().instant(),
        found::add);
    return found;
  }

  /** Returns the encoded {@link HostResourceStatus} that this server sends to nodes. */
  public String hostReport() {
    return resources.latest().encode();
  }

  @Override
  public void close() {
    timer.cancel(false);
  }
}
