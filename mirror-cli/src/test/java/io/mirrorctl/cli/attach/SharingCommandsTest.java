package io.mirrorctl.cli.attach;

import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.base.Splitter;
import io.mirrorctl.cli.command.Cli;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.HostPrerequisites;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.nbd.ExclusiveClientAttachLock;
import io.mirrorctl.nbd.SharedAccess;
import io.mirrorctl.nbd.SharedAttachLock;
import io.mirrorctl.nbd.SharedAttachLock.Revocation;
import io.mirrorctl.nbd.server.ExportWriteAccessLock;
import io.mirrorctl.nbd.server.TestServer;
import io.mirrorctl.node.answer.ExitCode;
import java.io.IOException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.EnumSource;

/** Tests the options for shared attachments, and how {@code detach --host} treats each reply. */
@Timeout(value = TestTimeout.SECONDS, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class SharingCommandsTest {
  private final TestServer server = TestServer.start();
  private final AtomicInteger requests = new AtomicInteger();
  @TempDir Path directory;

  @AfterEach
  void stop() {
    server.close();
  }

  /** Exports an array whose node gives these replies in turn. An empty reply is a failure. */
  private void export(List<Optional<Revocation>> replies) {
    var lock =
        new SharedAttachLock() {
          @Override
          public Revocation revoke(String host, Duration timeout) throws IOException {
            return replies
                .get(Math.min(requests.getAndIncrement(), replies.size() - 1))
                .orElseThrow(() -> new IOException("ZooKeeper is electing a leader"));
          }

          @Override
          public List<String> hosts() {
            return List.of("h2");
          }

          @Override
          public List<String> probeConnectedHosts() {
            return List.of();
          }

          @Override
          public Terms terms() throws IOException {
            throw new RefusedException("unused");
          }

          @Override
          public Admission admit(
              ExclusiveClientAttachLock.Client client,
              SharedAccess access,
              boolean reconnecting,
              Connection connection,
              Duration timeout)
              throws IOException {
            throw new RefusedException("unused");
          }
        };
    server.exports.add(
        "vol",
        new SimDisk("vol", 1 << 16),
        "",
        false,
        ExclusiveClientAttachLock.processLocal(),
        Optional.of(lock),
        ExportWriteAccessLock.ALLOW_ALL,
        () -> false);
  }

  /** Revokes h1 through a node that is down, and then through the server. */
  private Cli.Run revoke(String timeout) {
    return Cli.run(
        "detach",
        "vol",
        "--host=h1",
        "--force",
        "--json",
        "--timeout=" + timeout,
        "--nbd=unix:" + directory.resolve("down"),
        "--nbd=" + server.uri("vol"));
  }

  @Test
  void aRevocationIsRepeatedThroughAnOutageUntilItIsComplete() {
    export(
        List.of(
            Optional.empty(), Optional.of(Revocation.PENDING), Optional.of(Revocation.COMPLETE)));

    Cli.Run run = revoke("1h");

    assertThat(run.code()).as(run.err()).isZero();
    assertThat(run.json().get("host").asString()).isEqualTo("h1");
    assertThat(requests).hasValueGreaterThanOrEqualTo(3);
  }

  @ParameterizedTest
  @EnumSource(names = "COMPLETE", mode = EnumSource.Mode.EXCLUDE)
  void onlyACompleteRevocationCountsAsAFence(Revocation outcome) {
    export(List.of(Optional.of(outcome)));

    Cli.Run run = revoke(outcome == Revocation.PENDING ? "300ms" : "1h");

    assertThat(run.code()).isEqualTo(ExitCode.FAILED.code());
  }

  @Test
  void aRevocationDoesNotWaitForAnArrayThatNoNodeServesOrCanShare() {
    assertThat(revoke("1h").code()).isEqualTo(ExitCode.FAILED.code());

    server.with("vol", new SimDisk("vol", 1 << 16));
    assertThat(revoke("1h").code()).isEqualTo(ExitCode.FAILED.code());
  }

  @ParameterizedTest
  @CsvSource({
    "attach vol --shared --mkfs ext4, --mkfs",
    "attach vol --shared --failover --at /data, --failover",
    "attach vol --io-timeout 60s, --shared",
    "attach vol --force, --shared",
    "attach vol --shared --io-timeout soon, --io-timeout",
    "attach vol --shared --io-timeout 0, timeout",
    "detach vol --host h1, --force",
    "detach vol --host= --force, --host",
    "detach vol --host h1 --force --forget, --forget",
    "detach vol --host h1 --force --timeout never, --timeout",
    "detach vol --force, --host"
  })
  void conflictingOptionsAreRejected(String command, String option) {
    if (command.startsWith("attach")) {
      HostPrerequisites.requireRoot();
    }
    List<String> arguments = new ArrayList<>(Splitter.on(' ').splitToList(command));
    arguments.add("--socket=" + directory.resolve("none"));

    Cli.Run run = Cli.run(arguments.toArray());

    assertThat(run.code()).isEqualTo(ExitCode.USAGE.code());
    assertThat(run.err()).contains(option);
  }
}
