package io.mirrorctl.cli.command.array;

import static io.mirrorctl.cli.command.array.VolumeHosts.eventually;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.cli.command.array.VolumeHosts.Host;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.iscsi.PlainInitiator;
import io.mirrorctl.iscsi.TestChap;
import io.mirrorctl.nbd.ExclusiveClientAttachLock.Client;
import io.mirrorctl.nbd.SharedAccess;
import io.mirrorctl.nbd.client.FailoverClient;
import io.mirrorctl.nbd.client.NbdClientConfig;
import io.mirrorctl.nbd.client.NbdDevice;
import io.mirrorctl.nbd.failover.FailoverCommands;
import io.mirrorctl.nbd.failover.FailoverRequest;
import io.mirrorctl.nbd.failover.FailoverRequest.Intent;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.SnapshotName;
import io.mirrorctl.node.daemon.VolumeRollback;
import io.mirrorctl.node.daemon.control.ControlServer;
import io.mirrorctl.node.targets.TargetChangeRequest;
import java.io.IOException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Uses a volume on XFS in every way through one node, and rolls it back through another. */
@Tag("slow")
class RollbackInUseTest {
  private static final NbdClientConfig CONFIG =
      NbdClientConfig.DEFAULT.withRetryLimit(Duration.ZERO);
  private static final Client CLIENT = new Client(new UUID(7, 7), "client");
  private static final SnapshotName TARGET = new SnapshotName("db", "x");

  @TempDir Path directory;
  private final Env env = Env.system();
  private VolumeHosts hosts;
  private Host serving;
  private Host rolling;

  @BeforeEach
  void start() throws Exception {
    hosts = VolumeHosts.cluster(directory);
    serving = hosts.withReflinks().start("h1", "p");
    rolling = hosts.start("h2", "p");
    serving.run(0, "create", "db", "--size=2M");
    serving.write("db", 7);
    rolling.run(0, "snapshot", TARGET.toString());
  }

  @AfterEach
  void stop() throws IOException {
    hosts.close();
  }

  private void assertRefused(VolumeRollback<?> request) {
    assertThatThrownBy(() -> rolling.node().execute(request))
        .isInstanceOfSatisfying(
            ArrayException.class,
            e -> assertThat(e.reason()).isEqualTo(ArrayException.Reason.PROTECTED));
  }

  private void assertRefused() {
    assertRefused(new VolumeRollback.Run(TARGET, false));
  }

  private static VolumeRollback.Check check(String detaching) {
    return new VolumeRollback.Check(TARGET, false, Optional.of(detaching));
  }

  @Test
  void clientsReservationsAndActiveStandbysPreventARollback() throws Exception {
    try (NbdDevice _ = NbdDevice.connect(serving.uri("db"), CONFIG, env)) {
      assertRefused();
    }
    try (NbdDevice _ = NbdDevice.attach(serving.uri("db"), CONFIG, CLIENT, false, env)) {
      assertThat(rolling.node().execute(check(CLIENT.name())).takesUndo()).isTrue();
      assertRefused(check("another"));
    }
    assertRefused(); // The volume is reserved for the disconnected host.
    NbdDevice.attach(serving.uri("db"), CONFIG, CLIENT, true, env).detach();

    var sharing = Optional.of(new SharedAccess(Duration.ofHours(1)));
    var sharer = new Client(new UUID(8, 8), "sharer");
    NbdDevice.attach(serving.uri("db"), CONFIG, sharer, sharing, false, env).close();
    assertRefused();
    assertThat(rolling.node().execute(check(sharer.name())).takesUndo()).isTrue();
    NbdDevice.attach(serving.uri("db"), CONFIG, sharer, sharing, true, env).detach();
    // The command sends its request immediately after it has detached the volume.
    assertThat(rolling.node().execute(new VolumeRollback.Run(TARGET, true)).writtenBytes())
        .isZero();

    UUID array = MdUuid.parse(serving.detail("db").uuid());
    try (var failover = new FailoverClient(serving.uri("db"), CONFIG, env)) {
      var _ =
          FailoverCommands.run(
              List.of(failover),
              new FailoverRequest.Heartbeat(
                  new FailoverRequest.Enrollment(array, "db", "standby", Map.of()),
                  Client.failoverId(1, env.random()),
                  1,
                  1,
                  Intent.STAND_BY,
                  false,
                  true,
                  Optional.empty(),
                  Optional.empty(),
                  Optional.empty()));
      assertRefused();
      var _ = FailoverCommands.run(List.of(failover), new FailoverRequest.Pause(array, true));
    }
    assertThat(rolling.node().execute(new VolumeRollback.Run(TARGET, false)).undo()).isPresent();
  }

  private PlainInitiator login() throws IOException {
    return PlainInitiator.loginWithRetries(serving.node().iscsiAddresses().getFirst());
  }

  @Test
  void aLunServesNobodyDuringItsRollbackAndKeepsItsRegistrations() throws Exception {
    serving.run(0, "target", "create", PlainInitiator.TARGET);
    serving.run(0, "target", "map", PlainInitiator.TARGET, "db");
    serving.run(
        0,
        "target",
        "allow",
        PlainInitiator.TARGET,
        TargetChangeRequest.ANY,
        TestChap.USER_OPTION,
        TestChap.secretOption());
    try (PlainInitiator initiator = login()) {
      initiator.register(5);
      initiator.write(3, 'x');
      assertRefused();
      initiator.logOut();
    }
    eventually(() -> assertThat(rolling.node().execute(check("h2")).luns()).hasSize(1));

    var latecomer =
        new ControlServer.Listener() {
          @Override
          public void progress(Object value) throws IOException {
            if (value instanceof VolumeRollback.Progress step
                && step.phase() == VolumeRollback.Phase.VERIFYING) {
              assertThat(rolling.node().execute(new NodeRequest.OkToStop()).reasons())
                  .anyMatch(reason -> reason.kind().equals("rollback"));
              try (PlainInitiator initiator = login()) {
                assertThatThrownBy(() -> initiator.write(64, 'y'), "an initiator is admitted")
                    .isInstanceOf(IOException.class);
              }
            }
          }

          @Override
          public void heartbeat() {}
        };
    assertThat(
            rolling.node().execute(new VolumeRollback.Run(TARGET, false), latecomer).writtenBytes())
        .isEqualTo(4096);
    try (PlainInitiator initiator = login()) {
      assertThat(initiator.read(3)).isEqualTo(7);
      assertThat(initiator.keys()).containsExactly(5L);
    }
  }
}
