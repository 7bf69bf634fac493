package io.mirrorctl.cli.command.array;

import static io.mirrorctl.cli.command.array.VolumeHosts.eventually;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.cli.command.Cli;
import io.mirrorctl.core.block.HostPrerequisites;
import io.mirrorctl.iscsi.PlainInitiator;
import io.mirrorctl.iscsi.TestChap;
import io.mirrorctl.node.daemon.ControlSocketJsonSettings;
import io.mirrorctl.node.host.ExternalProgramRunner;
import io.mirrorctl.node.targets.TargetChangeRequest;
import java.io.IOException;
import java.nio.file.Path;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import tools.jackson.databind.JsonNode;

/** Tests {@code rollback} without an attachment. {@code BackupsPageIT} covers mounted volumes. */
@Tag("slow")
class RollbackCommandTest {
  @TempDir Path directory;

  @Test
  void aLunIsRolledBackOnlyWhenConfirmedAndUnused() throws Exception {
    try (var hosts = VolumeHosts.standalone(directory).withReflinks()) {
      VolumeHosts.Host host = hosts.start("h1", "a", "b");
      host.run(0, "create", "db", "--size=4M", "h1:a", "h1:b");
      host.run(0, "target", "create", PlainInitiator.TARGET);
      host.run(0, "target", "map", PlainInitiator.TARGET, "db");
      host.run(
          0,
          "target",
          "allow",
          PlainInitiator.TARGET,
          TargetChangeRequest.ANY,
          TestChap.USER_OPTION,
          TestChap.secretOption());
      String identity = identity(host);
      try (var initiator = login(host)) {
        initiator.write(3, 'a');
        host.run(0, "snapshot", "db@old");
        initiator.write(3, 'b');
        host.run(4, "rollback", "db@old", "--force");
        assertThat(initiator.read(3)).isEqualTo('b');
        initiator.logOut();
      }
      awaitUnused(host);
      JsonNode plan = json(host.run(4, "rollback", "db@old", "--json"));
      assertThat(plan.get("takesUndo").asBoolean()).isTrue();
      assertThat(plan.get("luns")).hasSize(1);
      assertThat(plan.get("warnings")).hasSize(2);
      host.run(0, "rollback", "db@old", "--force", "--dry-run");
      host.run(0, "rollback", "db", "--reattach");
      host.run(1, "rollback", "db@missing", "--force");
      host.run(2, "rollback", "db", "--force");
      host.run(2, "rollback", "db@old", "--accept-incomplete", "--force");
      host.run(2, "rollback", "db", "--reattach", "--no-undo");
      assertThat(json(host.run(0, "snapshot", "--list", "--json")).get("snapshots")).hasSize(1);
      assertData(host, 'b');

      String undo =
          json(host.run(0, "rollback", "db@old", "--force", "--json")).get("undo").asString();
      assertData(host, 'a');
      assertThat(
              json(host.run(0, "rollback", undo, "--force", "--no-undo", "--json"))
                  .get("undo")
                  .isNull())
          .isTrue();
      assertData(host, 'b');
      assertThat(identity(host)).contains("NAA").isEqualTo(identity);
    }
  }

  private static JsonNode json(Cli.Run run) {
    return ControlSocketJsonSettings.MAPPER.readTree(run.out());
  }

  private static PlainInitiator login(VolumeHosts.Host host) throws Exception {
    return PlainInitiator.loginWithRetries(host.node().iscsiAddresses().getFirst());
  }

  /** Returns the LUN's device identification page, which has the WWID in binary form. */
  private static String identity(VolumeHosts.Host host) throws IOException {
    HostPrerequisites.requirePrograms("iscsi-inq");
    String url = TestChap.url(host.node().iscsiAddresses().getFirst(), PlainInitiator.TARGET);
    return ExternalProgramRunner.query("sh", "-c", "iscsi-inq -e 1 -c 131 \"$0\" | cat -v", url)
        .output();
  }

  private static void assertData(VolumeHosts.Host host, char expected) throws Exception {
    try (var initiator = login(host)) {
      assertThat(initiator.read(3)).isEqualTo(expected);
      initiator.logOut();
    }
    awaitUnused(host);
  }

  private static void awaitUnused(VolumeHosts.Host host) {
    eventually(() -> host.run(0, "rollback", "db@old", "--dry-run"));
  }
}
