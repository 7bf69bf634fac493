package io.mirrorctl.cli.command.array;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.cli.command.Cli;
import io.mirrorctl.core.LocalMirror;
import io.mirrorctl.core.array.IncompleteArrayException;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.iscsi.PlainInitiator;
import io.mirrorctl.iscsi.TestChap;
import io.mirrorctl.nbd.client.NbdClientConfig;
import io.mirrorctl.nbd.client.NbdDevice;
import io.mirrorctl.node.daemon.Problem;
import io.mirrorctl.node.daemon.Severity;
import io.mirrorctl.node.targets.TargetChangeRequest;
import java.io.IOException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/**
 * Tests what clients and operators see of a volume whose rollback was interrupted, and whose record
 * of that rollback is lost.
 */
@Tag("slow")
class IncompleteVolumeTest {
  private static final NbdClientConfig CONFIG =
      NbdClientConfig.DEFAULT.withRetryLimit(Duration.ZERO);

  @TempDir Path directory;

  private VolumeHosts hosts;
  private VolumeHosts.Host host;

  @BeforeEach
  void start() throws Exception {
    hosts = VolumeHosts.standalone(directory);
    host = hosts.start("h", "a", "b");
    host.run(0, "create", "db", "--size=2M", "a", "b");
    host.write("db", 7);
    host.stop();
    try (var mirror =
        LocalMirror.assemble(host.files("a").getFirst(), host.files("b").getFirst())) {
      mirror.array().incomplete().set();
    }
    host.start();
    host.awaitCopiesIn("db", "h:a", "h:b");
  }

  @AfterEach
  void stop() throws IOException {
    hosts.close();
  }

  @Test
  void noClientIsServedUntilTheAdviceIsFollowed() throws Exception {
    assertThatThrownBy(() -> host.node().device("db")).isInstanceOf(IncompleteArrayException.class);
    assertThatThrownBy(() -> NbdDevice.connect(host.uri("db"), CONFIG, Env.system()))
        .hasMessageContaining("rollback");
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
    try (var initiator = PlainInitiator.loginWithRetries(host.node().iscsiAddresses().getFirst())) {
      assertThatThrownBy(() -> initiator.read(0)).hasMessageContaining("sense 2");
      assertThatThrownBy(() -> initiator.write(0, 9)).hasMessageContaining("sense 2");
      assertThatThrownBy(initiator::startErasing).hasMessageContaining("sense 2");

      List<Problem> problems = criticalProblems();
      assertThat(problems).extracting(Problem::code).containsExactly("rollback-incomplete");
      assertThat(problems.getFirst().command()).as("accepting is a last resort").isEmpty();
      host.run(
          0,
          (Object[]) problems.getFirst().advice().replaceFirst(".*mirrorctl ", "").split(" ", -1));
      assertThat(initiator.read(0)).isEqualTo(7);
    }
    host.run(0, "target", "unmap", PlainInitiator.TARGET, "0");
    NbdDevice.connect(host.uri("db"), CONFIG, Env.system()).close();
    host.assertContents("db", 7);
    assertThat(criticalProblems()).isEmpty();
  }

  private List<Problem> criticalProblems() throws IOException {
    return host.problems().stream().filter(one -> one.severity() == Severity.CRITICAL).toList();
  }

  @Test
  void theVolumeCanBeInspectedAndDeletedButNotChanged() throws Exception {
    assertThat(host.detail("db").state()).isEqualTo("incomplete");
    assertThat(
            Cli.run("examine", host.files("a").getFirst(), "--json")
                .json()
                .at("/incomplete")
                .asBoolean())
        .isTrue();
    host.run(4, "grow", "db", "--size=4M");
    host.run(4, "snapshot", "db@s");
    host.run(0, "check", "db");
    host.run(0, "delete", "db", "--force");
    assertThat(host.files("a")).isEmpty();
  }
}
