package io.mirrorctl.cli.setup;

import io.mirrorctl.cli.host.HostSystem;
import io.mirrorctl.core.pool.MemberFileName;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ReportedState.OfMember;
import io.mirrorctl.node.daemon.ArrayDetail;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.PoolOverview;
import io.mirrorctl.node.daemon.control.NodeClient;
import io.mirrorctl.node.daemon.disks.PoolFileNames;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.UUID;

/** Finds the data that the replacement of a dead pool gives up. */
record PoolLossCheck(HostSystem host, NodeClient node) {

  /** Returns a clause that says what may be lost, unless other pools provably have everything. */
  Optional<String> lossOf(String label, UUID uuid) throws IOException, InterruptedException {
    Optional<PoolOverview.Pool> pool = Optional.empty();
    PoolOverview overview = PoolOverview.NONE;
    // A node that still waits for ZooKeeper would never reply.
    if (!host.runsSystemd() || host.systemd().isActive(HostConfigFileGenerator.NODE_UNIT)) {
      overview = ask(new NodeRequest.Pools()).orElse(overview);
      pool = overview.pools().stream().filter(one -> one.uuid().equals(uuid)).findFirst();
    }
    if (pool.isEmpty()) {
      return Optional.of(
          "the pool %s may have the only copy of some data, which cannot be checked until the node on this host runs"
              .formatted(label));
    }
    List<String> lost = new ArrayList<>();
    for (PoolOverview.Volume volume : overview.volumes()) {
      if (volume.pools().contains(label)
          && (volume.flawed() || !hasOtherCopy(volume, label, overview))) {
        lost.add("volume " + volume.name());
      }
    }
    overview.snapshotsDependingOn(List.of(label)).forEach(name -> lost.add("snapshot " + name));
    return lost.isEmpty()
        ? Optional.empty()
        : Optional.of(
            "the pool %s may have the only current copy of %s"
                .formatted(label, String.join(", ", lost)));
  }

  private boolean hasOtherCopy(PoolOverview.Volume volume, String dead, PoolOverview overview)
      throws IOException, InterruptedException {
    List<String> working =
        overview.pools().stream()
            .filter(pool -> pool.fault().isEmpty() && !pool.name().equals(dead))
            .map(PoolOverview.Pool::name)
            .toList();
    List<MemberFileName> inSync =
        ask(new NodeRequest.Detail(volume.name()))
            .map(ArrayDetail::members)
            .orElse(List.of())
            .stream()
            .filter(member -> OfMember.IN_SYNC.matches(member.state()))
            .flatMap(member -> PoolFileNames.of(member.path()).stream())
            .toList();
    return volume.members().stream()
        .filter(member -> working.contains(member.pool()))
        .flatMap(member -> PoolFileNames.of(member.disk()).stream())
        .anyMatch(inSync::contains);
  }

  /** Returns empty if the node or the volume is not running. */
  private <A> Optional<A> ask(NodeRequest<A> request) throws IOException, InterruptedException {
    try {
      return Optional.of(node.call(request));
    } catch (CommandException _) {
      return Optional.empty();
    }
  }
}
