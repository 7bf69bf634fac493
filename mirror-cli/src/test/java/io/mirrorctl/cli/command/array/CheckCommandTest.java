package io.mirrorctl.cli.command.array;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.cli.command.Cli;
import io.mirrorctl.cli.command.NodeRig;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.client.NbdClientConfig;
import io.mirrorctl.nbd.client.NbdDevice;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Path;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests the recorded findings and the options of {@code check}, as an operator uses them. */
class CheckCommandTest {
  @TempDir Path directory;
  private NodeRig rig;
  private Path a;
  private Path b;

  @BeforeEach
  void start() throws IOException, InterruptedException {
    rig = NodeRig.start(directory);
    a = rig.file("a", NodeRig.DISK_BYTES);
    b = rig.file("b", NodeRig.DISK_BYTES);
    assertThat(Cli.run("create", "m", a, b, "--checksums").code()).isZero();
    run(0, "assemble", "m", a, b);
    run(0, "wait", "m", "--for", "checksums");
  }

  @AfterEach
  void stop() throws IOException {
    rig.close();
  }

  private Cli.Run run(int status, Object... arguments) {
    Cli.Run run = rig.run(arguments);
    assertThat(run.code()).as(run.out() + run.err()).isEqualTo(status);
    return run;
  }

  private static void corrupt(Path disk, long sector) throws IOException {
    long data = Cli.run("examine", disk, "--json").json().get("data_offset").asLong();
    NodeRig.overwrite(disk, (data + sector) * 512, "corrupt");
  }

  @Test
  void findingsAndCountersSurviveAStopUntilTheAdvisedRepair() throws IOException {
    corrupt(a, 8);
    corrupt(b, 8);
    corrupt(b, 64);
    run(1, "check", "m", "--mend");
    run(0, "stop", "m");
    run(0, "assemble", "m", a, b);

    assertThat(run(1, "check", "m", "--list").out())
        .contains("sectors 8..15 are damaged", b + " so far: 1", "mirrorctl repair m --accept");
    assertThat(run(1, "check", "m", "--acknowledge", "--json").json().get("damagedBytes").asLong())
        .isEqualTo(4096);
    run(4, "repair", "m");
    run(0, "repair", "m", "--accept");
    assertThat(run(0, "check", "m", "--list").out()).contains("sectors 8..15 are uncertain");
    assertThat(run(0, "check", "m", "--acknowledge").out()).contains("no damage is recorded");
  }

  @Test
  void aBlockThatIsRestoredWhileChecksumsAreOffIsNoLongerDamaged() throws IOException {
    for (long sector : new long[] {8, 64}) {
      corrupt(a, sector);
      corrupt(b, sector);
    }
    run(1, "check", "m", "--mend");
    run(0, "grow", "m", "--checksums", "off");
    run(0, "stop", "m");
    run(0, "assemble", "m", a, b);
    try (var client =
        NbdDevice.connect(NbdUri.parse(rig.uri("m")), NbdClientConfig.DEFAULT, Env.system())) {
      client.write(8 * 512, ByteBuffer.allocate(4096), WriteOption.NONE);
    }
    run(0, "stop", "m");
    run(0, "assemble", "m", a, b);
    run(0, "grow", "m", "--checksums", "on");

    assertThat(run(1, "check", "m", "--list").out())
        .contains("sectors 64..71 are damaged")
        .doesNotContain("8..15 are damaged");
  }

  @Test
  void allContinuesAfterAFaultAndSkipsReadOnlyArrays() throws IOException {
    Path c = rig.file("c", NodeRig.DISK_BYTES);
    Path d = rig.file("d", NodeRig.DISK_BYTES);
    assertThat(Cli.run("create", "n", c, d, "--assume-clean").code()).isZero();
    run(0, "assemble", "n", c, d);
    corrupt(a, 8);

    assertThat(run(1, "check", "--all", "--json").json().at("/1/array").asString()).isEqualTo("n");
    run(0, "stop", "n");
    run(0, "assemble", "n", c, d, "--readonly");
    assertThat(run(0, "check", "--all", "--mend").err())
        .contains("n is skipped because it is read-only");
    run(2, "check");
    run(2, "check", "m", "--all");
    run(2, "check", "m", "--list", "--mend");
  }

  @Test
  void aCheckWithoutChecksumsNamesTheRemedyForDifferences() throws IOException {
    run(0, "grow", "m", "--checksums", "off");
    corrupt(b, 8);

    assertThat(run(1, "check", "m").out()).contains("--from", "mirrorctl repair m");
    run(0, "repair", "m", "--from", a);
    run(0, "check", "m");
  }
}
