package io.mirrorctl.cli.command.watch;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.cli.command.NodeRig;
import java.io.IOException;
import java.nio.file.Path;
import java.util.List;
import org.awaitility.Awaitility;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import tools.jackson.databind.JsonNode;

class WhyCommandTest {
  private static final String NOTHING_BLOCKED =
      "no requests are blocked; mirrorctl status shows the health of the arrays\n";

  @TempDir Path directory;
  private NodeRig rig;

  @BeforeEach
  void start() throws IOException, InterruptedException {
    rig = NodeRig.start(directory);
  }

  @AfterEach
  void stop() throws IOException {
    rig.close();
  }

  @Test
  void nothingWaitsOnANodeWithoutArraysAndOnOneThatIsIdle() throws IOException {
    assertThat(rig.run("why").out()).isEqualTo(NOTHING_BLOCKED);
    rig.mirror();

    assertThat(rig.run("why", "m"))
        .satisfies(run -> assertThat(run.code()).isZero())
        .satisfies(run -> assertThat(run.out()).isEqualTo(NOTHING_BLOCKED));
    assertThat(rig.run("why", "--json").json().get("waits").isEmpty()).isTrue();
    assertThat(rig.run("why", "x").err()).contains("no array x: this node has m");
  }

  @Test
  void aPausedCopyExplainsHowToResumeIt() throws IOException {
    List<Path> disks = rig.mirror();
    rig.run("fail", "m", disks.get(1));
    rig.run("remove", "m", disks.get(1));
    rig.run("sync", "m", "--pause");
    rig.run("add", "m", rig.file("c", NodeRig.DISK_BYTES));

    JsonNode wait = rig.run("why", "m", "--json").json().get("waits").get(0);

    assertThat(wait.get("array").asString()).isEqualTo("m");
    assertThat(wait.get("who").asString()).isEqualTo("the sync");
    assertThat(wait.get("by").isNull()).isTrue();
    assertThat(wait.get("millis").isNull()).isTrue();
    assertThat(wait.get("atLeast").asBoolean()).isFalse();
    assertThat(wait.get("because").isEmpty()).isTrue();
    assertThat(wait.get("advice").asString()).contains("mirrorctl sync m --resume");
    assertThat(rig.run("why").out())
        .startsWith(
            """
            m: the sync waits for an operator to resume it
              (it was paused; run mirrorctl sync m --resume)
            """);
    rig.run("sync", "m", "--resume");
    assertThat(rig.run("wait", "m").code()).isZero();
    Awaitility.await() // A request to clear bits may still be in flight on a slow disk.
        .untilAsserted(() -> assertThat(rig.run("why").out()).isEqualTo(NOTHING_BLOCKED));
  }

  @Test
  void aProblemIsNotPrecededByGoodNews() throws IOException {
    rig.run("fail", "m", rig.mirror().getLast());

    assertThat(rig.run("why").out()).contains("[array-degraded]").doesNotContain(NOTHING_BLOCKED);
  }
}
