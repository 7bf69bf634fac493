package io.mirrorctl.cli.setup;

import io.mirrorctl.cli.host.HostSystem;
import io.mirrorctl.core.pool.ImageFileName;
import io.mirrorctl.core.pool.MemberFileName;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.answer.ReportedState.OfMember;
import io.mirrorctl.node.daemon.ArrayDetail;
import io.mirrorctl.node.daemon.AutostartNames;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.PoolOverview;
import io.mirrorctl.node.daemon.SnapshotDetail;
import io.mirrorctl.node.daemon.control.NodeClient;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.TreeSet;
import java.util.function.Predicate;
import java.util.stream.Stream;

/** A guard that refuses to remove a service if an array or a mount depends on it. */
record ServiceRemovalGuard(HostSystem host, HostNetwork network, NodeClient node) {
  void checkNoAttachments() throws IOException {
    Optional<String> attached =
        firstEntry("/run/mirrorctl/attach", path -> Files.exists(path.resolve("state")));
    Optional<String> enabled =
        firstEntry(
                "/etc/systemd/system/multi-user.target.wants",
                path -> path.getFileName().toString().matches("mirrorctl-(attach|failover)@.*"))
            .map(unit -> unit.substring(unit.indexOf('@') + 1, unit.lastIndexOf('.')));
    Optional<String> array = attached.or(() -> enabled);
    if (array.isPresent()) {
      throw new CommandException(
          ExitCode.PROTECTED,
          "%1$s is attached on this host, or will be at the next boot; first run mirrorctl detach %1$s --forget"
              .formatted(array.get()));
    }
  }

  private Optional<String> firstEntry(String directory, Predicate<Path> filter) throws IOException {
    if (!Files.isDirectory(host.path(directory))) {
      return Optional.empty();
    }
    try (Stream<Path> entries = Files.list(host.path(directory))) {
      return entries.filter(filter).map(path -> path.getFileName().toString()).findFirst();
    }
  }

  /** Checks that none of the given disks is a working member of an array in the cluster. */
  void checkUnused(HostSetupSettings settings, List<HostSetupSettings.Export> disks)
      throws IOException, InterruptedException {
    if (disks.isEmpty()) {
      return;
    }
    // A node that still waits for ZooKeeper would never reply.
    if (!host.systemd().isActive(HostConfigFileGenerator.NODE_UNIT)) {
      checkUnreachable(
          settings,
          disks,
          "the node on this host is not running; run systemctl start "
              + HostConfigFileGenerator.NODE_UNIT);
      return;
    }
    List<String> urls = disks.stream().map(settings::url).toList();
    for (String array : knownArrays()) {
      ArrayDetail detail;
      try {
        detail = node.call(new NodeRequest.Detail(array));
      } catch (CommandException e) {
        // An array that is stopped, waiting or halted here may still be running on other nodes.
        checkUnreachable(
            settings,
            disks,
            array
                + " is not running on this host; start it, or check mirrorctl status for the cause");
        continue;
      }
      for (ArrayDetail.Member member : detail.members()) {
        if (urls.contains(member.path()) && !OfMember.FAULTY.matches(member.state())) {
          throw new CommandException(
              ExitCode.PROTECTED,
              "%1$s uses %2$s; first move its data with mirrorctl replace %1$s %2$s --with DISK, or run mirrorctl stop %1$s --forget"
                  .formatted(array, member.path()));
        }
      }
    }
  }

  /** Checks that no volume has a member in one of the given pools. */
  void checkPoolsUnused(HostSetupSettings settings, List<HostPools.Entry> pools)
      throws IOException, InterruptedException {
    if (pools.isEmpty()) {
      return;
    }
    boolean nodeRuns = host.systemd().isActive(HostConfigFileGenerator.NODE_UNIT);
    PoolOverview overview = nodeRuns ? node.call(new NodeRequest.Pools()) : PoolOverview.NONE;
    for (HostPools.Entry pool : pools) {
      String label = settings.name() + ":" + pool.name();
      Optional<PoolOverview.Pool> known =
          overview.pools().stream().filter(one -> one.name().equals(label)).findFirst();
      if (known.isEmpty()) {
        checkUnknownPool(
            settings,
            pool,
            nodeRuns
                ? "the node on this host does not know the pool yet; check mirrorctl status"
                : "the node on this host is not running; run systemctl start "
                    + HostConfigFileGenerator.NODE_UNIT);
      } else if (!known.get().duplicate() && !overview.volumesIn(known.get()).isEmpty()) {
        throw new CommandException(
            ExitCode.PROTECTED,
            "the pool %1$s is used by %2$s; first move its data with mirrorctl replace --pool %1$s --wait, or run mirrorctl stop VOLUME --forget for each volume"
                .formatted(label, PoolOverview.abbreviate(overview.volumesIn(known.get()))));
      }
    }
  }

  /**
   * Checks that each snapshot in the given pools has an available copy in another pool.
   *
   * @param alternative text that continues the advice with another remedy
   */
  void checkSnapshotsSurvive(
      HostSetupSettings settings, List<HostPools.Entry> pools, String alternative)
      throws IOException, InterruptedException {
    if (pools.isEmpty()) {
      return;
    }
    boolean nodeRuns = host.systemd().isActive(HostConfigFileGenerator.NODE_UNIT);
    PoolOverview overview = nodeRuns ? node.call(new NodeRequest.Pools()) : PoolOverview.NONE;
    List<String> labels = new ArrayList<>();
    boolean hasImages = false;
    for (HostPools.Entry pool : pools) {
      String label = settings.name() + ":" + pool.name();
      Optional<PoolOverview.Pool> known =
          overview.pools().stream().filter(one -> one.name().equals(label)).findFirst();
      // The directory of a pool with a fault may hang.
      boolean hasImage =
          known.flatMap(PoolOverview.Pool::fault).isEmpty()
              && hasFile(pool, ServiceRemovalGuard::isFinishedImage);
      if (known.isEmpty() && hasImage) {
        throw uncheckedSnapshots(
            "the node on this host does not report the pool %s; run systemctl start %s"
                    .formatted(label, HostConfigFileGenerator.NODE_UNIT)
                + alternative);
      }
      hasImages |= hasImage;
      known.filter(one -> !one.duplicate()).ifPresent(_ -> labels.add(label));
    }
    List<SnapshotDetail> all;
    try {
      // The overview may be incomplete, but unlike the list, it does not need ZooKeeper.
      all = hasImages ? node.call(new NodeRequest.Snapshots()) : overview.snapshots();
    } catch (CommandException e) {
      throw uncheckedSnapshots(e.getMessage() + alternative);
    }
    List<String> snapshots =
        all.stream().filter(one -> one.dependsOn(labels)).map(SnapshotDetail::name).toList();
    if (!snapshots.isEmpty()) {
      throw new CommandException(
          ExitCode.PROTECTED,
          "the last available copy of %s is in %s; move the snapshots to other pools with mirrorctl replace --pool POOL --wait, or save them with mirrorctl export VOLUME@NAME FILE before you delete them"
                  .formatted(PoolOverview.abbreviate(snapshots), String.join(" and ", labels))
              + alternative);
    }
  }

  private static CommandException uncheckedSnapshots(String reason) {
    return new CommandException(
        ExitCode.PROTECTED,
        "this host may have the last copy of a snapshot. This cannot be checked, because "
            + reason);
  }

  private static boolean isFinishedImage(String name) {
    return ImageFileName.tryParse(name)
        .filter(file -> !file.temporary() && !file.isPartial())
        .isPresent();
  }

  private static boolean hasFile(HostPools.Entry pool, Predicate<String> name) throws IOException {
    Path directory = Path.of(pool.directory());
    try (Stream<Path> files = Files.isDirectory(directory) ? Files.list(directory) : Stream.of()) {
      return files.anyMatch(file -> name.test(file.getFileName().toString()));
    }
  }

  private void checkUnknownPool(HostSetupSettings settings, HostPools.Entry pool, String reason)
      throws IOException {
    if (settings.cluster().isPresent()) {
      checkUnreachable(settings, List.of(pool.export()), reason);
      return;
    }
    if (hasFile(pool, name -> MemberFileName.tryParse(name).isPresent())) {
      throw new CommandException(
          ExitCode.PROTECTED,
          "volumes may be using the files in the pool %s. This cannot be checked, because %s"
              .formatted(pool.name(), reason));
    }
  }

  /** Returns the arrays that the node reports, and those that it would assemble after a restart. */
  private Set<String> knownArrays() throws IOException, InterruptedException {
    Set<String> names = new TreeSet<>();
    node.status().forEach(array -> names.add(array.name()));
    AutostartNames autostart = node.call(new NodeRequest.Autostart());
    names.addAll(autostart.configured());
    names.addAll(autostart.remembered());
    return names;
  }

  /**
   * Checks that no other node can be using the disks. This check is used when the local node cannot
   * report which disks are in use.
   *
   * @param reason why the local node cannot report them
   */
  private void checkUnreachable(
      HostSetupSettings settings, List<HostSetupSettings.Export> disks, String reason)
      throws CommandException {
    ClusterHost self = settings.self();
    for (HostSetupSettings.Export disk : disks) {
      for (ClusterHost other : settings.cluster().orElseThrow().hosts()) {
        if (!other.equals(self)
            && network.acceptsConnections(self.address(), disk.port())
            && network.acceptsConnections(other.address(), ClusterHost.NODE_PORT)) {
          throw new CommandException(
              ExitCode.PROTECTED,
              "%1$s may be using the disk %2$s:%3$s. This cannot be checked, because %4$s. If no array needs the disk, run systemctl stop mirrorctl-disk@%3$s instead"
                  .formatted(other.name(), self.name(), disk.name(), reason));
        }
      }
    }
  }
}
