package io.mirrorctl.node.daemon;

import static org.assertj.core.api.Assertions.assertThat;

import com.fasterxml.jackson.annotation.JsonTypeName;
import io.mirrorctl.node.targets.TargetChangeRequest;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;

/** Pins the names on the control socket, which released clients and nodes depend on. */
class ControlSocketJsonSettingsTest {
  @Test
  void releasedRequestsKeepTheirNames() {
    assertThat(byWireName(NodeRequest.class))
        .containsEntry("assemble", NodeRequest.Assemble.class)
        .containsEntry("scan", ArrayRequests.Scan.class)
        .containsEntry("stop", ArrayRequests.Stop.class)
        .containsEntry("detail", ArrayRequests.Detail.class)
        .containsEntry("status", ArrayRequests.Status.class)
        .containsEntry("add", MemberRequests.Add.class)
        .containsEntry("confirm", MemberRequests.Confirm.class)
        .containsEntry("fail", MemberRequests.Fail.class)
        .containsEntry("remove", MemberRequests.Remove.class)
        .containsEntry("re-add", MemberRequests.ReAdd.class)
        .containsEntry("replace", MemberRequests.Replace.class)
        .containsEntry("grow", LayoutRequests.Grow.class)
        .containsEntry("change-bitmap", LayoutRequests.ChangeBitmap.class)
        .containsEntry("change-blocks", LayoutRequests.ChangeLogicalBlocks.class)
        .containsEntry("change-checksums", IntegrityRequests.ChangeChecksums.class)
        .containsEntry("scrub", IntegrityRequests.Scrub.class)
        .containsEntry("repair", IntegrityRequests.Repair.class)
        .containsEntry("sync", IntegrityRequests.Sync.class)
        .containsEntry("wait", ArrayRequests.Wait.class)
        .containsEntry("monitor", MonitoringRequests.Monitor.class)
        .containsEntry("dry-run", NodeRequest.DryRun.class)
        .containsEntry("config", MonitoringRequests.Config.class)
        .containsEntry("members", ClusterRequests.Members.class)
        .containsEntry("away-nodes", ClusterRequests.AwayNodes.class)
        .containsEntry("fencing", ClusterRequests.Fencing.class)
        .containsEntry("quorum", ClusterRequests.Quorum.class)
        .containsEntry("locks", ClusterRequests.Locks.class)
        .containsEntry("why", MonitoringRequests.Why.class)
        .containsEntry("eject", ClusterRequests.Eject.class)
        .containsEntry("regroup", ClusterRequests.Regroup.class)
        .containsEntry("require-fencing", ClusterRequests.RequireFencing.class)
        .containsEntry("unreachable", ClusterRequests.Unreachable.class)
        .containsEntry("set-quorum-owner", ClusterRequests.SetQuorumOwner.class)
        .containsEntry("leave", ClusterRequests.Leave.class)
        .containsEntry("targets", IscsiRequests.Targets.class)
        .containsEntry("change-target", IscsiRequests.ChangeTarget.class)
        .containsEntry("heads", IscsiRequests.Heads.class)
        .containsEntry("failover", IscsiRequests.Failover.class)
        .containsEntry("failback", IscsiRequests.Failback.class)
        .containsEntry("prefer", IscsiRequests.Prefer.class)
        .containsEntry("chap-secret", IscsiRequests.ChapSecret.class)
        .containsEntry("renew-lun", IscsiRequests.RenewLun.class)
        .containsEntry("forget-head", IscsiRequests.ForgetHead.class)
        .containsEntry("nbd-addresses", MonitoringRequests.NbdAddresses.class)
        .containsEntry("traffic", MonitoringRequests.Traffic.class)
        .containsEntry("disk-io", MonitoringRequests.DiskIo.class);
  }

  @Test
  void theOverviewOfAnEarlierNodeHasNoSchedules() {
    String json = "{\"pools\":[],\"volumes\":[],\"files\":[],\"snapshots\":[]}";
    assertThat(ControlSocketJsonSettings.MAPPER.readValue(json, PoolOverview.class))
        .isEqualTo(PoolOverview.NONE);
  }

  @Test
  void releasedTargetChangesKeepTheirNames() {
    assertThat(byWireName(TargetChangeRequest.class))
        .containsEntry("create", TargetChangeRequest.Create.class)
        .containsEntry("delete", TargetChangeRequest.Delete.class)
        .containsEntry("map", TargetChangeRequest.Map.class)
        .containsEntry("unmap", TargetChangeRequest.Unmap.class)
        .containsEntry("allow", TargetChangeRequest.Allow.class)
        .containsEntry("deny", TargetChangeRequest.Deny.class);
  }

  @Test
  void everyKindOfRequestIsWrittenAndReadUnderItsName() {
    Map<NodeRequest<?>, String> examples =
        Map.of(
            new ArrayRequests.Stop("vol"),
                """
                {"do":"stop","array":"vol"}\
                """,
            new ArrayRequests.Status(),
                """
                {"do":"status"}\
                """,
            new NodeRequest.DryRun(new ClusterRequests.Eject("n2", true)),
                """
                {"do":"dry-run","change":{"do":"eject","node":"n2","fenced":true}}\
                """);

    examples.forEach((request, json) -> {
      assertThat(ControlSocketJsonSettings.MAPPER.writeValueAsString(request)).isEqualTo(json);
      assertThat((Object) ControlSocketJsonSettings.MAPPER.readValue(json, NodeRequest.class))
          .isEqualTo(request);
    });
  }

  /**
   * Returns the records of a family by wire name. Fails if a record has no wire name, or shares one
   * with another record.
   */
  private static Map<String, Class<?>> byWireName(Class<?> family) {
    Map<String, Class<?>> named = new TreeMap<>();
    for (Class<?> type : records(family)) {
      JsonTypeName name = type.getAnnotation(JsonTypeName.class);
      assertThat(name).as("@JsonTypeName of %s", type).isNotNull();
      assertThat(named.put(name.value(), type)).as("another type named %s", name.value()).isNull();
    }
    return named;
  }

  private static List<Class<?>> records(Class<?> type) {
    return type.isSealed()
        ? Stream.of(type.getPermittedSubclasses())
            .flatMap(one -> records(one).stream())
            .distinct()
            .toList()
        : List.of(type);
  }
}
