package io.mirrorctl.node.daemon.health;

import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.failover.FailoverView;
import io.mirrorctl.nbd.failover.PodHolder;
import io.mirrorctl.nbd.server.NbdExports;
import io.mirrorctl.node.daemon.ArrayHolder;
import io.mirrorctl.node.daemon.arrays.RunningArray;
import io.mirrorctl.node.daemon.arrays.RunningArrayRegistry;
import java.io.IOException;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.TreeMap;
import java.util.UUID;
import java.util.function.Function;

/**
 * Tells which hosts have this node's arrays attached. It reads ZooKeeper only on request, and gives
 * the previous answer if ZooKeeper is slow.
 *
 * <p>Threading: any thread.
 */
public final class ArrayHolderMonitor {
  private final RunningArrayRegistry arrays;
  private final Function<UUID, Optional<FailoverView>> failover;
  private final AsyncProbeResultCache<Map<String, Hosts>> attachedBy;

  private record Hosts(Optional<String> attachedBy, List<String> sharedBy) {
    static final Hosts NONE = new Hosts(Optional.empty(), List.of());
  }

  /**
   * Creates the monitor.
   *
   * @param failover returns the failover record of an array without blocking
   */
  public ArrayHolderMonitor(
      RunningArrayRegistry arrays,
      NbdExports exports,
      Function<UUID, Optional<FailoverView>> failover,
      Env env) {
    this.arrays = arrays;
    this.failover = failover;
    this.attachedBy =
        new AsyncProbeResultCache<>(
            "the attached hosts", Map.of(), Duration.ZERO, () -> readHosts(arrays, exports), env);
  }

  private static Map<String, Hosts> readHosts(RunningArrayRegistry arrays, NbdExports exports)
      throws IOException {
    Map<String, Hosts> hosts = new HashMap<>();
    for (RunningArray array : arrays.all()) {
      Optional<String> holder = exports.attachedBy(array.name());
      if (holder.isPresent()) {
        hosts.put(array.name(), new Hosts(holder, exports.sharedBy(array.name())));
      }
    }
    return hosts;
  }

  /** Returns the holders of the running arrays, by array name. This waits briefly at most. */
  public Map<String, ArrayHolder> current() {
    Map<String, Hosts> hosts = attachedBy.freshOrLatest();
    Map<String, ArrayHolder> holders = new TreeMap<>();
    for (RunningArray array : arrays.all()) {
      Hosts known = hosts.getOrDefault(array.name(), Hosts.NONE);
      holders.put(
          array.name(),
          ArrayHolder.of(known.attachedBy(), failoverOf(array)).withSharers(known.sharedBy()));
    }
    return holders;
  }

  /** Returns the failover record of an array that uses failover, without waiting. */
  public Optional<FailoverView> failoverOf(RunningArray array) {
    return recordOf(array).filter(view -> view.record().inUse() && !view.record().servesPods());
  }

  /** Returns the hosts that hold volumes for pods, by the volumes' UUIDs, without waiting. */
  public Map<UUID, PodHolder> podHolders() {
    Map<UUID, PodHolder> holders = new TreeMap<>();
    for (RunningArray array : arrays.all()) {
      recordOf(array).flatMap(PodHolder::of).ifPresent(holder -> holders.put(array.uuid(), holder));
    }
    return holders;
  }

  private Optional<FailoverView> recordOf(RunningArray array) {
    return array.shared().flatMap(_ -> failover.apply(array.uuid()));
  }
}
