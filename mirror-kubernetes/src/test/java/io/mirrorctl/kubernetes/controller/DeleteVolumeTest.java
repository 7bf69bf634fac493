package io.mirrorctl.kubernetes.controller;

import static io.grpc.Status.FAILED_PRECONDITION;
import static io.grpc.Status.UNAVAILABLE;
import static io.mirrorctl.kubernetes.controller.Requests.MIB;
import static io.mirrorctl.kubernetes.controller.Requests.assertRefused;
import static io.mirrorctl.kubernetes.controller.Requests.deletion;
import static io.mirrorctl.kubernetes.controller.Requests.eventually;
import static io.mirrorctl.kubernetes.controller.Requests.idOf;
import static io.mirrorctl.kubernetes.controller.Requests.volume;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.kubernetes.TestCluster;
import io.mirrorctl.kubernetes.csi.VolumeId;
import io.mirrorctl.nbd.ExclusiveClientAttachLock.Client;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.client.FailoverClient;
import io.mirrorctl.nbd.client.NbdClientConfig;
import io.mirrorctl.nbd.client.NbdDevice;
import io.mirrorctl.nbd.failover.FailoverCommands;
import io.mirrorctl.nbd.failover.FailoverRecord.Cause;
import io.mirrorctl.nbd.failover.FailoverRecord.Reason;
import io.mirrorctl.nbd.failover.FailoverRequest;
import io.mirrorctl.nbd.failover.FailoverRequest.Intent;
import io.mirrorctl.nbd.failover.FailoverSettings;
import io.mirrorctl.nbd.failover.FailoverView;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.atomic.AtomicLong;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Deletes a volume through the first host, while or after clients use it through the second. */
@Tag("slow")
class DeleteVolumeTest {
  private static final NbdClientConfig CONFIG =
      NbdClientConfig.DEFAULT.withRetryLimit(Duration.ZERO);

  @TempDir Path directory;
  private final Env env = Env.system();
  private final AtomicLong sequence = new AtomicLong();
  private TestCluster cluster;
  private VolumeId id;
  private NbdUri uri;

  @BeforeEach
  void start() throws Exception {
    cluster = TestCluster.start(directory, 2);
    id = idOf(cluster.controller().createVolume(volume("db", MIB).build()).getVolume());
    uri =
        NbdUri.parse("nbd+unix:///%s?socket=%s".formatted(id.name(), cluster.host(2).nbdSocket()));
    eventually(() -> NbdDevice.connect(uri, CONFIG, env).close());
  }

  @AfterEach
  void stop() throws IOException {
    cluster.close();
  }

  private void delete() {
    var _ = cluster.controller().deleteVolume(deletion(id.toString()));
  }

  private FailoverView send(FailoverRequest request) throws Exception {
    try (var failover = new FailoverClient(uri, CONFIG, env)) {
      return FailoverCommands.run(List.of(failover), request);
    }
  }

  private FailoverRequest.Enrollment enrollment(String host, Map<String, String> settings) {
    return new FailoverRequest.Enrollment(id.uuid(), id.name(), host, settings);
  }

  private FailoverView sendHeartbeat(Client host) throws Exception {
    return sendHeartbeat(host, Intent.STAND_BY);
  }

  private FailoverView sendHeartbeat(Client host, Intent intent) throws Exception {
    var release =
        Optional.of(new Reason(Cause.STOP, "the pod ended")).filter(_ -> intent == Intent.WITHDRAW);
    return send(
        new FailoverRequest.Heartbeat(
            enrollment(host.name(), FailoverSettings.FOR_PODS),
            host.id(),
            1,
            sequence.incrementAndGet(),
            intent,
            false,
            true,
            Optional.empty(),
            Optional.empty(),
            release));
  }

  @Test
  void aPodPreventsTheDeletionUntilItsHostIsSilentAndDisconnected() throws Exception {
    var holder = new Client(Client.failoverId(1, env.random()), "holder");
    eventually(() -> assertThat(sendHeartbeat(holder).record().heldBy(holder.id())).isTrue());
    var _ = sendHeartbeat(new Client(Client.failoverId(2, env.random()), "candidate"));
    var read = new FailoverRequest.Read(id.uuid());

    try (NbdDevice device = NbdDevice.attach(uri, CONFIG, holder, false, env)) {
      assertRefused(FAILED_PRECONDITION, "a pod on candidate, holder uses it", this::delete);
      assertThat(send(read).record().candidates()).hasSize(2);

      eventually(() -> assertRefused(FAILED_PRECONDITION, "has it open", this::delete));
      assertThat(send(read).holderSilent()).isTrue();
      device.write(0, ByteBuffer.allocate(4096), WriteOption.ONLY_DURABLE);
    }

    // The host has not detached the volume, so it still has the claim.
    eventually(this::delete);
    eventually(
        () -> assertThat(cluster.entries()).noneMatch(path -> path.contains(id.uuid().toString())));
  }

  @Test
  void otherUsersPreventTheDeletionEvenIfTheyAreSilent() throws Exception {
    var _ = send(new FailoverRequest.Enroll(enrollment("standby", Map.of())));
    assertRefused(FAILED_PRECONDITION, "--failover", this::delete);
    var _ = send(new FailoverRequest.Withdraw(id.uuid(), "standby"));

    var _ = send(new FailoverRequest.Enroll(enrollment("former", FailoverSettings.FOR_PODS)));
    var former = new Client(Client.failoverId(1, env.random()), "former");
    var _ = sendHeartbeat(former, Intent.WITHDRAW);
    NbdDevice.attach(uri, CONFIG, new Client(new UUID(7, 7), "manual"), false, env).close();
    assertRefused(FAILED_PRECONDITION, "attached on manual", this::delete);
  }

  @Test
  void aDeletionWithoutZooKeeperIsNoSuccess() {
    cluster.zookeeper().close();
    assertRefused(UNAVAILABLE, "", this::delete);
  }
}
