package io.mirrorctl.node.cluster;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.member.FenceAgent.Answer;
import io.mirrorctl.dlm.member.Incarnation;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class ShellCommandFenceAgentTest {
  private static final Incarnation VICTIM = new Incarnation(3, 17);

  @TempDir Path directory;

  private static Answer fence(String command, Duration limit) {
    var agent =
        new ShellCommandFenceAgent(
            "node-1", command, limit, number -> "node-" + number, Env.system().io());
    return agent.fence(VICTIM).toCompletableFuture().join();
  }

  private static Answer fence(String command) {
    return fence(command, ShellCommandPredicate.DEFAULT_TIMEOUT);
  }

  @Test
  void statusZeroConfirmsTheFenceAndTheVictimIsInTheEnvironment() throws IOException {
    Path out = directory.resolve("out");

    Answer answer =
        fence(
            "echo $MIRRORCTL_NODE $MIRRORCTL_NODE_NUMBER $MIRRORCTL_INCARNATION $MIRRORCTL_BY > '%s'"
                .formatted(out));

    assertThat(answer).isEqualTo(new Answer.Fenced());
    assertThat(Files.readString(out)).isEqualTo("node-3 3 17 node-1\n");
  }

  @Test
  void aNonzeroStatusLeavesTheFenceUnconfirmedAndReportsTheLastErrorLine() {
    assertThat(fence("echo one >&2; echo 'no power switch' >&2; exit 7"))
        .isEqualTo(new Answer.NotYet("the fence command exited with status 7: no power switch"));
    assertThat(fence("exit 1"))
        .isEqualTo(new Answer.NotYet("the fence command exited with status 1"));
  }

  @Test
  void aHungCommandIsKilledWithItsChildren() throws IOException {
    Path pids = directory.resolve("pids");

    do { // Retry if the command was killed before it had started.
      Answer answer =
          fence("sleep 1000 & echo $! > '%s'; wait".formatted(pids), Duration.ofSeconds(2));
      assertThat(answer).isInstanceOf(Answer.NotYet.class);
    } while (Files.notExists(pids));

    long child = Long.parseLong(Files.readString(pids).strip());
    // A killed process may remain visible until its parent has reaped it.
    ProcessHandle.of(child)
        .ifPresent(
            handle -> handle.onExit().orTimeout(TestTimeout.SECONDS, TimeUnit.SECONDS).join());
  }

  @Test
  void aLongErrorLineIsTruncatedAndBlankLinesAreIgnored() {
    assertThat(fence("printf 'first\\r\\n  %0100000d\\n \\n' 0 >&2; exit 1"))
        .isEqualTo(new Answer.NotYet("the fence command exited with status 1: " + "0".repeat(200)));
  }
}
