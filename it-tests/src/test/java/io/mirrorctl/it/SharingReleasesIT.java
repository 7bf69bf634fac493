package io.mirrorctl.it;

import static io.mirrorctl.nbd.ExclusiveClientAttachLock.PERMANENT_REFUSAL;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.nbd.ExclusiveClientAttachLock.Client;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.SharedAccess;
import io.mirrorctl.nbd.client.NbdClientConfig;
import io.mirrorctl.nbd.client.NbdDevice;
import io.mirrorctl.nbd.client.SharingClient;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.Callable;
import org.assertj.core.api.ThrowableAssert.ThrowingCallable;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** Tests that shared attachments and the attachments of an old node exclude each other. */
@Tag("slow")
@Timeout(value = 4 * TestTimeout.SECONDS, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class SharingReleasesIT {
  private static final NbdClientConfig CONFIG =
      NbdClientConfig.DEFAULT.withRetryLimit(Duration.ZERO);
  private static final Client EXCLUSIVE = new Client(new UUID(1, 1), "h1");
  private static final Client SHARER = new Client(new UUID(2, 2), "h2");

  @TempDir Path directory;

  @Test
  void theLatestReleaseRefusesSharersAndRespectsThem() throws Exception {
    run(ReleasedProgram.FOURTH);
  }

  @Tag("nightly")
  @ParameterizedTest
  @ValueSource(strings = {ReleasedProgram.SECOND, ReleasedProgram.THIRD})
  void earlierReleasesRefuseSharersAndRespectThem(String release) throws Exception {
    run(release);
  }

  private void run(String release) throws Exception {
    ReleasedProgram program = ReleasedProgram.of(release);
    List<Path> disks = List.of(directory.resolve("a"), directory.resolve("b"));
    Tool.of("truncate", "-s", "16M", disks.get(0), disks.get(1)).run();
    Tool.of(
            program.command(
                "create", "m", disks.get(0), disks.get(1), "--cluster=c", "--assume-clean"))
        .run();
    try (EmbeddedZooKeeper zookeeper = SharedArrayNodes.zookeeper(directory.resolve("zk"));
        NodeProcess oldNode = start(program.command(), "n1", zookeeper, disks);
        NodeProcess newNode = start(Jvm.mirrorctl(), "n2", zookeeper, disks)) {
      NbdUri old = NbdUri.parse(oldNode.ready().uri("m"));
      NbdUri current = NbdUri.parse(newNode.ready().uri("m"));
      assertUnsupported(() -> share(old, false));
      assertUnsupported(() -> SharingClient.terms(old, CONFIG, Env.system()));
      assertUnsupported(() -> SharingClient.revoke(old, CONFIG, "h2", Env.system()));

      NbdDevice exclusive = eventually(() -> attach(old, false));
      assertRefused(() -> share(current, false));
      exclusive.detach();

      NbdDevice shared = eventually(() -> share(current, false));
      assertRefused(() -> attach(old, false));
      shared.close();
      assertRefused(() -> attach(old, false));
      eventually(() -> share(current, true)).detach();

      await()
          .atMost(TestTimeout.AFTER)
          .untilAsserted(() ->
              assertThatThrownBy(() -> attach(old, true)).hasMessageContaining(PERMANENT_REFUSAL));
      NbdDevice last = eventually(() -> attach(old, false));
      assertThatThrownBy(() -> NbdDevice.connect(current, CONFIG, Env.system()))
          .hasMessageContaining("the export is read-only");
      last.detach();

      try (NbdDevice other = eventually(() -> NbdDevice.connect(current, CONFIG, Env.system()))) {
        attach(old, false).detach();
        eventually(() -> NbdDevice.connect(current, CONFIG, Env.system())).close();
        other.write(0, ByteBuffer.allocate(4096));
        assertRefused(() -> attach(old, false));
      }
      eventually(() -> attach(old, false)).detach();
    }
  }

  private NodeProcess start(
      List<String> program, String name, EmbeddedZooKeeper zookeeper, List<Path> disks) {
    List<String> command =
        new ArrayList<>(List.of("env", "XDG_STATE_HOME=" + directory.resolve("state")));
    command.addAll(program);
    command.addAll(List.of("node", "--name", name, "--cluster=c"));
    command.addAll(List.of("--socket", directory.resolve(name + ".sock").toString()));
    command.addAll(List.of("--nbd", "unix:" + directory.resolve(name + ".nbd")));
    command.addAll(List.of("--zookeeper", zookeeper.connectString()));
    command.addAll(List.of("--assemble", MemberFiles.assemble("m", disks)));
    NodeProcess node = NodeProcess.ofCommand(directory.resolve(name + ".log"), command);
    ClusterNodes.awaitExport(node);
    return node;
  }

  private static NbdDevice share(NbdUri node, boolean reconnecting) throws IOException {
    var access = Optional.of(new SharedAccess(Duration.ofHours(1)));
    return NbdDevice.attach(node, CONFIG, SHARER, access, reconnecting, Env.system());
  }

  private static NbdDevice attach(NbdUri node, boolean reconnecting) throws IOException {
    return NbdDevice.attach(node, CONFIG, EXCLUSIVE, reconnecting, Env.system());
  }

  private static NbdDevice eventually(Callable<NbdDevice> attempt) {
    return await().atMost(TestTimeout.AFTER).ignoreExceptions().until(attempt, _ -> true);
  }

  private static void assertUnsupported(ThrowingCallable request) {
    assertThatThrownBy(request)
        .isInstanceOfSatisfying(
            DeviceException.class, e -> assertThat(e.failure()).isEqualTo(IoFailure.NOT_SUPPORTED));
  }

  private static void assertRefused(ThrowingCallable request) {
    assertThatThrownBy(request)
        .isInstanceOf(DeviceException.class)
        .hasMessageNotContaining(PERMANENT_REFUSAL);
  }
}
