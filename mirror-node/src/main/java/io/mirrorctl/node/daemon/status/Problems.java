package io.mirrorctl.node.daemon.status;

import io.mirrorctl.node.cluster.ClusterLook;
import io.mirrorctl.node.daemon.ArrayDetail;
import io.mirrorctl.node.daemon.arrays.ArrayReports;
import io.mirrorctl.node.daemon.arrays.MemberRisks;
import io.mirrorctl.node.daemon.status.LiveState.Concern;
import io.mirrorctl.node.daemon.status.LiveState.Level;
import io.mirrorctl.node.daemon.status.LiveState.Peer;
import io.mirrorctl.node.daemon.status.LiveState.Shown;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.List;
import java.util.Optional;
import java.util.stream.Collectors;

/** What is wrong with a node, its arrays and its cluster, in sentences for the person on call. */
final class Problems {
  /** Only then a request that has no answer is one. */
  static final long LONG_MILLIS = 5_000;

  private final long now;
  private final List<Concern> found = new ArrayList<>();

  private Problems(long now) {
    this.now = now;
  }

  /**
   * All of them, the worst first.
   *
   * @param now calendar time
   * @param cluster empty if the node has none, or does not know
   */
  static List<Concern> of(
      String self,
      long now,
      Optional<ClusterLook> cluster,
      List<Shown> arrays,
      List<LiveState.Absent> absent,
      List<Peer> nodes) {
    var concerns = new Problems(now);
    cluster.ifPresent(look -> concerns.addCluster(self, look));
    absent.stream()
        .filter(array -> !array.state().equals("halted")) // the node's concern covers it
        .forEach(array ->
            concerns.add(
                Level.CRITICAL,
                "%s is not in use here: %s".formatted(array.name(), array.reason())));
    arrays.forEach(concerns::addArray);
    nodes.forEach(concerns::addNode);
    concerns.found.sort(Comparator.comparing(Concern::level));
    return List.copyOf(concerns.found);
  }

  private void add(Level level, String text) {
    found.add(Concern.of(level, text));
  }

  private void addCluster(String self, ClusterLook look) {
    look.out()
        .ifPresent(out ->
            found.add(
                Concern.of(
                        Level.CRITICAL,
                        "%s is out of cluster %s, and cannot use the shared arrays: %s"
                            .formatted(self, look.cluster(), out.reason()))
                    .since(now - out.millis())
                    .advising(
                        out.returns()
                            ? "The node is trying to rejoin. Use another node in the meantime."
                            : "Restart the node to rejoin the cluster.")));
    boolean silent = look.lease().filter(ClusterLook.LeaseLook::zookeeperSilent).isPresent();
    if (silent) {
      boolean held = look.lease().filter(lease -> lease.leftMillis() > 0).isEmpty();
      found.add(
          Concern.of(
                  held ? Level.CRITICAL : Level.WARNING,
                  "ZooKeeper at %s does not answer%s"
                      .formatted(
                          look.zookeeper(),
                          held
                              ? ", so all requests to shared arrays wait"
                              : "; shared arrays keep running until the lease expires"))
              .since(now - look.lease().orElseThrow().sinceRenewalMillis())
              .advising("Check that ZooKeeper is running and reachable from this host."));
    }
  }

  private void addArray(Shown shown) {
    ArrayDetail array = shown.detail();
    if (shown.waitingMillis() >= LONG_MILLIS) {
      found.add(
          Concern.of(Level.CRITICAL, "Requests to %s are stalled".formatted(array.name()))
              .since(now - shown.waitingMillis()));
    }
    array.notices().stream().filter(MemberRisks::isRisk).forEach(risk -> add(Level.CRITICAL, risk));
    long whole = array.members().stream().filter(disk -> disk.state().equals("in-sync")).count();
    if (whole == 0) {
      add(Level.CRITICAL, "%s has failed: no member is in sync".formatted(array.name()));
    } else if (whole < array.raidDisks()) {
      found.add(degraded(array, whole));
    } else if (array.state().equals("recovering")) {
      add(Level.INFO, "A disk of %s is being replaced".formatted(array.name()));
    } else if (array.state().equals("resyncing")) {
      add(Level.INFO, "The disks of %s are being resynced".formatted(array.name()));
    }
    if (array
        .sync()
        .filter(sync -> sync.paused() && !ArrayReports.makesChecksums(sync))
        .isPresent()) {
      found.add(
          Concern.of(Level.WARNING, "Syncing of %s is paused".formatted(array.name()))
              .advising("mirrorctl sync %s --resume".formatted(array.name())));
    }
  }

  private static Concern degraded(ArrayDetail array, long whole) {
    String failed =
        array.members().stream()
            .filter(disk -> disk.state().equals("faulty"))
            .map(disk -> disk.path() + " failed")
            .collect(Collectors.joining(", "));
    String filled =
        array.members().stream()
            .filter(disk -> disk.state().equals("recovering"))
            .map(disk -> disk.path() + " is being rebuilt")
            .collect(Collectors.joining(", "));
    String why = failed.isEmpty() || filled.isEmpty() ? failed + filled : failed + "; " + filled;
    Concern concern =
        Concern.of(
            Level.WARNING,
            "%s has %d of %d copies%s"
                .formatted(
                    array.name(), whole, array.raidDisks(), why.isEmpty() ? "" : ": " + why));
    return filled.isEmpty()
        ? concern.advising(
            "If the disk works again, run mirrorctl re-add %1$s DISK. Otherwise, add a new disk: mirrorctl add %1$s DISK"
                .formatted(array.name()))
        : concern;
  }

  private void addNode(Peer node) {
    Concern concern =
        switch (node.state()) {
          case "lost" ->
              Concern.of(Level.WARNING, "Node %s is lost".formatted(node.name()))
                  .advising(
                      "Restart the node. If it will not return, run mirrorctl eject "
                          + node.name());
          case "silent" ->
              Concern.of(
                  Level.WARNING,
                  "Node %s is silent%s"
                      .formatted(node.name(), node.waiting().map(why -> ": " + why).orElse("")));
          default -> null;
        };
    if (concern != null) {
      found.add(node.since().isPresent() ? concern.since(node.since().get()) : concern);
    }
  }
}
