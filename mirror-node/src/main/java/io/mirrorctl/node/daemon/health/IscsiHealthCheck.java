package io.mirrorctl.node.daemon.health;

import io.mirrorctl.node.answer.ReportedState.OfLun;
import io.mirrorctl.node.answer.ReportedState.OfPeer;
import io.mirrorctl.node.cluster.OfflineNode;
import io.mirrorctl.node.daemon.ProblemCode;
import io.mirrorctl.node.daemon.Severity;
import io.mirrorctl.node.daemon.iscsi.IscsiFrontEnd;
import io.mirrorctl.node.targets.IscsiHeadsStatus;
import io.mirrorctl.node.targets.TargetRegistry;
import io.mirrorctl.node.targets.TargetStatus;
import java.io.IOException;
import java.util.Comparator;
import java.util.List;
import java.util.Optional;
import java.util.function.Consumer;
import java.util.function.Function;

/**
 * A health check of the iSCSI targets and their paths. An instance holds a snapshot of the targets
 * and paths, which {@link #findProblems} examines.
 *
 * @param link this node's interlink, if it has one
 */
record IscsiHealthCheck(
    List<TargetStatus> targets,
    List<TargetRegistry.HeadPath> paths,
    List<String> headsWithoutAddress,
    Optional<IscsiHeadsStatus.Link> link) {
  static final IscsiHealthCheck NONE =
      new IscsiHealthCheck(List.of(), List.of(), List.of(), Optional.empty());

  static IscsiHealthCheck of(IscsiFrontEnd iscsi) throws IOException {
    List<TargetStatus> targets = iscsi.list();
    if (targets.isEmpty()) {
      return NONE;
    }
    TargetRegistry registry = iscsi.targets().registry();
    return new IscsiHealthCheck(
        targets, registry.paths(), registry.headsWithoutAddress(), registry.link());
  }

  void findProblems(String self, List<OfflineNode> offlineNodes, Consumer<HealthFinding> out) {
    for (TargetStatus target : targets) {
      if (target.heads().contains(self)) {
        target.luns().stream()
            .filter(lun -> !OfLun.READY.matches(lun.state()))
            .map(lun -> unavailable(target, lun))
            .forEach(out);
      } else if (target.heads().isEmpty()
          && !target.luns().isEmpty()
          && !target.mode().equals("single")) {
        out.accept(
            new HealthFinding(
                ProblemCode.TARGET_UNSERVED,
                "",
                target.iqn(),
                "No node serves the iSCSI target " + target.iqn()));
      }
    }
    for (TargetRegistry.HeadPath path : paths) {
      if (!path.up()) {
        var finding =
            new HealthFinding(
                    ProblemCode.ISCSI_PATH_DOWN,
                    "",
                    path.node(),
                    "The iSCSI path through node %s is down".formatted(path.node()))
                .planned(
                    offlineNodes.stream()
                        .noneMatch(node -> node.lost() && node.name().equals(path.node())))
                .awaits(List.of(path.node()))
                .automatic("The path returns automatically with its node.")
                .fallback("If it will not return, run:", "mirrorctl ha forget %s", path.node());
        paths.stream()
            .filter(TargetRegistry.HeadPath::up)
            .map(TargetRegistry.HeadPath::node)
            .min(Comparator.naturalOrder())
            .ifPresent(finding::host);
        out.accept(finding);
      }
    }
    headsWithoutAddress.forEach(node ->
        out.accept(
            new HealthFinding(
                ProblemCode.ISCSI_PATH_HIDDEN,
                "",
                node,
                "Node %s listens on all addresses, so initiators may discover only one path"
                    .formatted(node))));
    link.filter(status -> OfPeer.DOWN.matches(status.state()))
        .ifPresent(down ->
            down.node()
                .ifPresent(node ->
                    out.accept(
                        new HealthFinding(
                                ProblemCode.INTERLINK_DOWN,
                                "",
                                node,
                                "The interlink to node %s is down".formatted(node))
                            .awaits(List.of(node))
                            .cause(down.reason().orElse("")))));
  }

  private static HealthFinding unavailable(TargetStatus target, TargetStatus.Lun lun) {
    Function<String, HealthFinding> findingFor =
        reason ->
            new HealthFinding(
                ProblemCode.LUN_UNAVAILABLE,
                lun.array(),
                target.iqn(),
                "LUN %d of %s is not served, because %s"
                    .formatted(lun.lun(), target.iqn(), reason));
    return switch (OfLun.of(lun.state())) {
      case LOST ->
          findingFor
              .apply("ZooKeeper has lost its reservations")
              .advice("Stop the initiators that rely on reservations, and then run:")
              .command("mirrorctl ha renew %s", lun.array());
      case FOREIGN ->
          findingFor
              .apply("its disks are labelled as the LUN of another node")
              .advice(
                  "Unmap the LUN. Map it again with --moved if the disks were moved here, or with --copy if they are a copy.");
      default -> findingFor.apply("its array is not running").severity(Severity.WARNING);
    };
  }
}
