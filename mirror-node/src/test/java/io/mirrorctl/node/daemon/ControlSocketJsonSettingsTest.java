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
        .containsEntry("scan", NodeRequest.Scan.class)
        .containsEntry("stop", NodeRequest.Stop.class)
        .containsEntry("detail", NodeRequest.Detail.class)
        .containsEntry("status", NodeRequest.Status.class)
        .containsEntry("add", NodeRequest.Add.class)
        .containsEntry("confirm", NodeRequest.Confirm.class)
        .containsEntry("fail", NodeRequest.Fail.class)
        .containsEntry("remove", NodeRequest.Remove.class)
        .containsEntry("re-add", NodeRequest.ReAdd.class)
        .containsEntry("replace", NodeRequest.Replace.class)
        .containsEntry("grow", NodeRequest.Grow.class)
        .containsEntry("change-bitmap", NodeRequest.ChangeBitmap.class)
        .containsEntry("change-blocks", NodeRequest.ChangeLogicalBlocks.class)
        .containsEntry("change-checksums", NodeRequest.ChangeChecksums.class)
        .containsEntry("scrub", NodeRequest.Scrub.class)
        .containsEntry("sync", NodeRequest.Sync.class)
        .containsEntry("wait", NodeRequest.Wait.class)
        .containsEntry("monitor", NodeRequest.Monitor.class)
        .containsEntry("dry-run", NodeRequest.DryRun.class)
        .containsEntry("config", NodeRequest.Config.class)
        .containsEntry("members", NodeRequest.Members.class)
        .containsEntry("away-nodes", NodeRequest.AwayNodes.class)
        .containsEntry("fencing", NodeRequest.Fencing.class)
        .containsEntry("quorum", NodeRequest.Quorum.class)
        .containsEntry("locks", NodeRequest.Locks.class)
        .containsEntry("why", NodeRequest.Why.class)
        .containsEntry("eject", NodeRequest.Eject.class)
        .containsEntry("regroup", NodeRequest.Regroup.class)
        .containsEntry("require-fencing", NodeRequest.RequireFencing.class)
        .containsEntry("unreachable", NodeRequest.Unreachable.class)
        .containsEntry("set-quorum-owner", NodeRequest.SetQuorumOwner.class)
        .containsEntry("leave", NodeRequest.Leave.class)
        .containsEntry("targets", NodeRequest.Targets.class)
        .containsEntry("change-target", NodeRequest.ChangeTarget.class)
        .containsEntry("heads", NodeRequest.Heads.class)
        .containsEntry("failover", NodeRequest.Failover.class)
        .containsEntry("failback", NodeRequest.Failback.class)
        .containsEntry("prefer", NodeRequest.Prefer.class)
        .containsEntry("renew-lun", NodeRequest.RenewLun.class)
        .containsEntry("forget-head", NodeRequest.ForgetHead.class)
        .containsEntry("nbd-addresses", NodeRequest.NbdAddresses.class)
        .containsEntry("disk-io", NodeRequest.DiskIo.class);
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
            new NodeRequest.Stop("vol"),
                """
                {"do":"stop","array":"vol"}\
                """,
            new NodeRequest.Status(),
                """
                {"do":"status"}\
                """,
            new NodeRequest.DryRun(new NodeRequest.Eject("n2", true)),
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
