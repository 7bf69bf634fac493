package io.mirrorctl.node.daemon.health;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DiskPathCheckCache;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.NbdTls;
import io.mirrorctl.node.daemon.Health;
import io.mirrorctl.node.daemon.ProblemCode;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.Future;
import java.util.stream.Stream;

/**
 * Computes and logs the problems of a disk server.
 *
 * <p>Threading: any thread. No method waits for the disk.
 */
public final class DiskServerHealthMonitor implements AutoCloseable {
  private final String name;
  private final Env env;
  private final DiskPathCheckCache pathCheck;
  private final AsyncProbeResultCache<HostResourceStatus> resources;
  private final HealthProblemTracker tracker;
  private final List<Future<?>> timers;

  /** Starts to monitor the disk, the directory of the state file and the server's certificates. */
  public DiskServerHealthMonitor(BlockDevice disk, Path stateFile, NbdTls tls, Env env) {
    this.name = disk.name();
    this.env = env;
    this.pathCheck = new DiskPathCheckCache(disk);
    List<Path> directories = Stream.ofNullable(stateFile.toAbsolutePath().getParent()).toList();
    List<Path> certificates =
        Stream.concat(tls.certificates().stream(), tls.clientAuthority().stream()).toList();
    this.resources =
        new AsyncProbeResultCache<>(
            "free space and certificates",
            HostResourceStatus.UNKNOWN,
            HostResourceStatus.INTERVAL,
            () -> HostResourceStatus.measure(Optional.of(disk), directories, certificates),
            env);
    this.tracker = new HealthProblemTracker(name, _ -> {}, env);
    var cycle =
        new AsyncProbeResultCache<Boolean>(
            "the health of the disk server", true, Duration.ZERO, this::runCheckCycle, env);
    this.timers =
        List.of(
            env.repeat(
                "check the path of the disk", DiskPathCheckCache.POLL_INTERVAL, pathCheck::poll),
            env.repeat(
                "check the health of the disk server",
                DiskPathCheckCache.POLL_INTERVAL,
                cycle::refresh));
  }

  private boolean runCheckCycle() {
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
    pathCheck
        .fault()
        .ifPresent(fault ->
            found.add(
                new HealthFinding(
                        ProblemCode.MEMBER_AT_RISK,
                        "",
                        name,
                        "The disk would not survive a restart")
                    .cause(fault)
                    .advice(
                        "Keep this server running. On a node, mirrorctl status shows how to save the data.")));
    resources.overdue().ifPresent(found::add);
    DiskSpaceAndCertExpiryCheck.findProblems(
        List.of(
            new DiskSpaceAndCertExpiryCheck.Source(
                "", name, "this disk server", resources.latest())),
        env.wallClock().instant(),
        found::add);
    return found;
  }

  /** Returns why the disk would not survive a restart, or empty if no reason is known. */
  public Optional<String> pathFault() {
    return pathCheck.fault();
  }

  /** Returns the encoded {@link HostResourceStatus} that this server sends to nodes. */
  public String hostReport() {
    return resources.latest().encode();
  }

  @Override
  public void close() {
    timers.forEach(timer -> timer.cancel(false));
  }
}
