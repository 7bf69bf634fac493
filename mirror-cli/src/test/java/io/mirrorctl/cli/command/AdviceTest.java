package io.mirrorctl.cli.command;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.client.NbdClientConfig;
import io.mirrorctl.nbd.client.NbdDevice;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Verifies that the commands that messages suggest resolve the problem. */
class AdviceTest {
  /** Matches any note except the one that all disks get if the temporary directory is a tmpfs. */
  private static final String NOTE = "Note(?!.*is stored in memory)";

  private static final Pattern COMMAND =
      Pattern.compile("mirrorctl ((?:[a-z-]+)(?: (?:m|/\\S+|--[a-z-]+|[a-z]+|\\d+[KM]?|DISK))+)");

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

  private Cli.Run succeed(Object... arguments) {
    Cli.Run run = rig.run(arguments);
    assertThat(run.code()).as(run.err()).isZero();
    return run;
  }

  private String refused(Object... arguments) {
    Cli.Run run = rig.run(arguments);
    assertThat(run.code()).as(run.out()).isEqualTo(1);
    return run.err();
  }

  /** Runs the command line that the message contains. */
  private void followAdvice(String message, String disk) {
    Matcher command = COMMAND.matcher(message);
    assertThat(command.find()).as(message).isTrue();
    List<String> words = List.of(command.group(1).replace("DISK", disk).split(" "));
    for (int n = words.size(); n > 1; n--) {
      Cli.Run run = rig.run(words.subList(0, n).toArray());
      if (run.code() == 0) {
        return;
      }
      assertThat(run.code()).as("%s: %s", words.subList(0, n), run.err()).isEqualTo(2);
    }
    throw new AssertionError("cannot be typed: " + message);
  }

  @Test
  void aSlightlyTooSmallDiskCanBeAddedAfterTheArrayShrinks() throws IOException {
    List<Path> disks = rig.mirror();
    Path small = rig.file("small", NodeRig.DISK_BYTES - (1 << 20));
    succeed("fail", "m", disks.get(1));
    succeed("remove", "m", disks.get(1));

    String message = refused("add", "m", small);

    assertThat(message).containsSubsequence("larger disk", "file system", "is lost", "--force");
    followAdvice(message, "");

    succeed("add", "m", small, "--wait");
  }

  @Tag("slow")
  @Test
  void aBitmapThatHasTooManyChunksGetsLargerOnes() throws IOException {
    List<Path> disks = rig.mirror();
    for (int i = 0; i < 2; i++) {
      succeed("replace", "m", disks.get(i), "--with", rig.file("large" + i, 1L << 33), "--wait");
      succeed("remove", "m", disks.get(i));
    }

    followAdvice(refused("grow", "m", "--size", "max"), "");

    succeed("grow", "m", "--size", "max", "--assume-clean");
    assertThat(succeed("detail", "m").out())
        .doesNotContain(disks.get(0) + "\n")
        .doesNotContainPattern(NOTE);
  }

  @Test
  void aSmallSpareThatLimitsGrowthIsNamed() throws IOException {
    List<Path> disks = rig.mirror();
    succeed("grow", "m", "--size", "4M", "--force");
    Path spare = rig.file("spare", 6 << 20);
    succeed("add", "m", spare);

    String message = refused("grow", "m", "--size", "6M");

    assertThat(message).contains(spare + ", a spare,");
    followAdvice(message, "");
    succeed("grow", "m", "--size", "6M", "--assume-clean");
    assertThat(succeed("detail", "m").out())
        .contains(disks.get(0).toString(), disks.get(1).toString())
        .doesNotContain(spare.toString());
  }

  @Test
  void aSmallMemberThatLimitsGrowthIsReplaced() throws IOException {
    rig.mirror();
    for (int i = 0; i < 2; i++) {
      Path large = rig.file("large" + i, 2 * NodeRig.DISK_BYTES);
      followAdvice(refused("grow", "m", "--size", "12M"), large.toString());
      succeed("wait", "m");
    }

    succeed("grow", "m", "--size", "12M", "--assume-clean");
  }

  @Test
  void aDiskThatIsMissingIsNamedWithTheReason() throws IOException {
    List<Path> disks = rig.mirror();
    succeed("stop", "m");
    Files.move(disks.get(1), disks.get(1).resolveSibling("away"));
    String missing = disks.get(1) + ": No such file";

    assertThat(rig.run("assemble", "m", disks.get(0)).err()).contains(missing);
    assertThat(succeed("assemble", "m", disks.get(0), "--run").out()).contains(missing);
    assertThat(succeed("detail", "m").out()).contains(missing);
  }

  @Test
  void aNoticeAboutADiskDisappearsWhenItIsInSync() throws IOException {
    List<Path> disks = rig.members(BitmapKind.INTERNAL, "a", "b");
    succeed("assemble", "m", disks.get(0), "--run");
    succeed("stop", "m");
    Cli.Run assembled = succeed("assemble", "m", disks.get(0), disks.get(1), "--run");
    assertThat(assembled.out()).contains("re-add it").containsOnlyOnce(disks.get(1) + ": stale");

    succeed("re-add", "m", disks.get(1), "--wait");

    assertThat(succeed("detail", "m").out()).doesNotContainPattern(NOTE);
  }

  @Test
  void addingASpareExplainsHowToMakeItAMember() throws IOException {
    rig.mirror();
    Path spare = rig.file("spare", NodeRig.DISK_BYTES);

    Cli.Run added = succeed("add", "m", spare);

    assertThat(added.out()).contains(spare + " is a spare");
    followAdvice(added.out(), "");
    succeed("wait", "m", "--for", "in-sync");
    assertThat(succeed("status").out()).contains("[3/3] [UUU]");
  }

  @Test
  void bothSidesOfASplitBrainCanBeReadBeforeOneIsDiscarded() throws IOException {
    List<Path> disks = rig.members(BitmapKind.INTERNAL, "a", "b");
    for (int side = 0; side < 2; side++) {
      succeed("assemble", "m", disks.get(side), "--run", "--force");
      try (NbdDevice client = connect(NbdClientConfig.DEFAULT)) {
        client.write(0, ByteBuffer.allocate(4096).putInt(0, side + 1), WriteOption.NONE);
      }
      succeed("stop", "m");
    }

    assertThat(rig.run("assemble", "m", disks.get(0), disks.get(1)).err())
        .containsSubsequence("--readonly --run", "zero-superblock", "are lost");

    for (int side = 0; side < 2; side++) {
      byte[] before = Files.readAllBytes(disks.get(side));
      succeed("assemble", "m", disks.get(side), "--readonly", "--run");
      try (NbdDevice client = connect(NbdClientConfig.DEFAULT.withReadOnly(true))) {
        ByteBuffer block = ByteBuffer.allocate(4096);
        client.read(0, block);
        assertThat(block.getInt(0)).isEqualTo(side + 1);
      }
      succeed("stop", "m");
      assertThat(Files.readAllBytes(disks.get(side))).isEqualTo(before);
    }
  }

  private NbdDevice connect(NbdClientConfig config) throws IOException {
    return NbdDevice.connect(NbdUri.parse(rig.uri("m")), config, Env.system());
  }

  @Test
  void aFormerMemberWithoutAVacantRoleReturnsAfterTheArrayGrows() throws IOException {
    Path former = rig.mirror().get(1);
    succeed("fail", "m", former);
    succeed("remove", "m", former);
    succeed("add", "m", rig.file("new", NodeRig.DISK_BYTES), "--wait");

    assertThat(refused("re-add", "m", former))
        .containsSubsequence("grow --members", "zero-superblock", "are lost");

    succeed("grow", "m", "--members", 3);
    succeed("re-add", "m", former, "--wait");
    assertThat(succeed("status").out()).contains("[3/3] [UUU]");
  }

  @Test
  void theResultOfADiskOperationIsPrinted() throws IOException {
    Path b = rig.mirror().get(1);

    assertThat(succeed("fail", "m", b).out()).startsWith(b + " is no longer used; ");
    assertThat(succeed("re-add", "m", b, "--wait").out()).startsWith(b + " holds all data\nm: ");
    succeed("fail", "m", b);
    assertThat(succeed("remove", "m", b).out()).startsWith(b + " is closed and is no longer part");
    assertThat(succeed("add", "m", b, "--json").json().get("name").asString()).isEqualTo("m");
  }
}
