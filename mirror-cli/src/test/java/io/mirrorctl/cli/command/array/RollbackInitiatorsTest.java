package io.mirrorctl.cli.command.array;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.cli.command.array.VolumeHosts.Host;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.iscsi.PlainInitiator;
import io.mirrorctl.iscsi.TestChap;
import io.mirrorctl.node.daemon.SnapshotName;
import io.mirrorctl.node.daemon.VolumeRollback;
import java.io.IOException;
import java.nio.file.Path;
import java.util.Optional;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Rolls back a LUN whose initiator has left with or without a logout. */
@Tag("slow")
class RollbackInitiatorsTest {
  private static final String REFUSAL = PlainInitiator.NAME + " ended without a logout";

  @TempDir Path directory;

  @Test
  void aLostSessionPreventsARollbackUntilTheInitiatorLogsOut() throws Exception {
    try (VolumeHosts hosts = VolumeHosts.standalone(directory)) {
      Host host = hosts.withReflinks().start("h1", "a", "b");
      host.run(0, "create", "db", "--size=2M", "h1:a", "h1:b");
      export(host);
      try (PlainInitiator lost = login(host)) {
        lost.write(3, 'x');
      }
      awaitRefusal(host);
      host.stopNode();
      Host restarted = host.startNode();
      awaitRefusal(restarted);

      try (PlainInitiator back = login(restarted)) {
        assertThat(back.read(3)).isEqualTo('x');
        back.logOut();
      }
      restarted.run(0, "rollback", "db@old", "--force");
      try (PlainInitiator fresh = login(restarted)) {
        assertThat(fresh.read(3)).isZero();
      }
      awaitRefusal(restarted);
      restarted.run(0, "target", "deny", PlainInitiator.TARGET, "any");
      restarted.run(0, "rollback", "db@old", "--dry-run");
    }
  }

  @Test
  void aSessionWhoseNodeDiedPreventsARollbackUntilTheOperatorConfirms() throws Exception {
    try (VolumeHosts hosts = VolumeHosts.cluster(directory)) {
      Host serving = hosts.withReflinks().start("h1", "p");
      Host rolling = hosts.start("h2", "p");
      serving.run(0, "create", "db", "--size=2M");
      export(serving);
      try (PlainInitiator cached = login(serving)) {
        cached.write(3, 'x');
        serving.node().kill();
      }
      Host _ = serving.startNode();
      awaitRefusal(rolling);
      assertThatThrownBy(() ->
              rolling.node().execute(new VolumeRollback.Run(new SnapshotName("db", "old"), true)))
          .hasMessageContaining(REFUSAL);

      rolling.run(0, "rollback", "db@old", "--force", "--initiators-stopped");
    }
  }

  private static void export(Host host) throws Exception {
    host.run(0, "snapshot", "db@old");
    host.run(0, "target", "create", PlainInitiator.TARGET);
    host.run(0, "target", "map", PlainInitiator.TARGET, "db");
    host.run(
        0,
        "target",
        "allow",
        PlainInitiator.TARGET,
        "any",
        TestChap.USER_OPTION,
        TestChap.secretOption());
  }

  private static PlainInitiator login(Host host) throws IOException {
    return PlainInitiator.loginWithRetries(host.node().iscsiAddresses().getFirst());
  }

  private static void awaitRefusal(Host host) {
    var check = new VolumeRollback.Check(new SnapshotName("db", "old"), false, Optional.empty());
    // A node may report the session as open, or its volume as unavailable, for a moment.
    await()
        .atMost(TestTimeout.AFTER)
        .until(() -> {
          try {
            var _ = host.node().execute(check);
            return true;
          } catch (IOException e) {
            return String.valueOf(e.getMessage()).contains(REFUSAL);
          }
        });
    assertThatThrownBy(() -> host.node().execute(check), "a rollback is allowed")
        .hasMessageContaining(REFUSAL);
    assertThat(host.run(4, "rollback", "db@old", "--force").err()).contains(REFUSAL);
  }
}
