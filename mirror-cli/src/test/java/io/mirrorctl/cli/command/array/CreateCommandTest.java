package io.mirrorctl.cli.command.array;

import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.base.Splitter;
import io.mirrorctl.cli.command.Cli;
import io.mirrorctl.cli.command.MemberImages;
import io.mirrorctl.core.LocalMirror;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.block.FileDevice;
import io.mirrorctl.core.env.HostName;
import io.mirrorctl.core.format.SuperblockArrayName;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.HexFormat;
import java.util.List;
import org.awaitility.Awaitility;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;
import tools.jackson.databind.JsonNode;

class CreateCommandTest {
  private static final long BYTES = 16 << 20;
  private static final Splitter WORDS = Splitter.on(' ');

  @TempDir Path directory;
  private Path first;
  private Path second;

  @BeforeEach
  void makeDisks() throws IOException {
    first = MemberImages.sparse(directory.resolve("a"), BYTES);
    second = MemberImages.sparse(directory.resolve("b"), BYTES);
  }

  @Test
  void anArrayOfTwoDisksHasAnInternalBitmapAndTheHostsName() throws IOException {
    var run = Cli.run("create", "vol0", first, second);

    assertThat(run.code()).isZero();
    assertThat(run.err()).isEmpty();
    assertThat(run.out()).startsWith("created array vol0\n").contains(first.toString());
    JsonNode member = Cli.run("examine", "--json", second).json();
    assertThat(member.get("set_name").asString())
        .isEqualTo(SuperblockArrayName.withPrefix(HostName.local(), "vol0"));
    assertThat(member.get("feature_map").asInt()).isEqualTo(1);
    assertThat(member.get("role").asString()).isEqualTo("Active device 1");
    assertThat(member.get("state").asString()).isEqualTo("active");
    JsonNode slot = Cli.run("examine-bitmap", "--json", second).json().get("slots").get(0);
    assertThat(slot.get("dirtyChunks")).isEqualTo(slot.get("chunks"));
    try (var mirror = LocalMirror.assemble(first, second)) {
      // The checksums need a label, room for the marks of eight slots, and four pages.
      assertThat(mirror.sizeBytes()).isEqualTo(BYTES - (1 << 20) - 13 * 4096);
      assertThat(mirror.array().checksums().isEnabled()).isTrue();
    }
  }

  @ParameterizedTest
  @ValueSource(strings = {"--no-checksums", "--bitmap=none"})
  void anArrayWithoutChecksumsFillsItsDisks(String option) throws IOException {
    assertThat(Cli.run("create", "vol0", first, second, option).code()).isZero();

    try (var mirror = LocalMirror.assemble(first, second)) {
      assertThat(mirror.sizeBytes()).isEqualTo(BYTES - (1 << 20));
      assertThat(mirror.array().checksums().isEnabled()).isFalse();
    }
  }

  @Test
  void theSizeIsRoundedDownToWholeBlocks() {
    JsonNode created = Cli.run("create", "vol0", first, second, "--size=1027K", "--json").json();

    assertThat(created.get("sizeBytes").asLong()).isEqualTo(1024 << 10);
  }

  @Test
  void bothRemediesForASizeWithoutRoomForChecksumsWork() {
    var refused = Cli.run("create", "vol0", first, second, "--size=15M");

    assertThat(refused.code()).isEqualTo(1);
    assertThat(refused.err()).contains("room for 15336K", "--no-checksums");
    assertThat(Cli.run("create", "vol0", first, "--size=15336K").code()).isZero();
    assertThat(Cli.run("create", "vol1", second, "--size=15M", "--no-checksums").code()).isZero();
  }

  /**
   * This is how operators convert one disk into a mirror: they copy the data to the new disk, and
   * then add the old one.
   */
  @ParameterizedTest
  @ValueSource(booleans = {true, false})
  void aRoleCanStayVacantUntilADiskIsAdded(boolean isFirst) throws Exception {
    Object[] disks = isFirst ? new Object[] {"missing", second} : new Object[] {second, "missing"};
    var run = Cli.run("create", "vol0", disks[0], disks[1]);
    assertThat(run.code()).as(run.err()).isZero();
    assertThat(run.err()).contains("mirrorctl add vol0 DISK");
    JsonNode member = Cli.run("examine", "--json", second).json();
    assertThat(member.get("raid_disks").asInt()).isEqualTo(2);
    assertThat(member.get("role").asString()).isEqualTo("Active device " + (isFirst ? 1 : 0));
    try (var mirror = LocalMirror.assemble(second)) {
      assertThat(mirror.array().status().degraded()).isTrue();
      mirror.write(0, ByteBuffer.wrap(new byte[] {1, 2, 3}));
      mirror.array().members().add(FileDevice.open(first, new DeviceAccess.Exclusive()), false);
      Awaitility.await().until(() -> mirror.sync().isIdle());
      assertThat(mirror.array().status().degraded()).isFalse();
    }
    assertThat(Cli.run("compare", first, second).code()).isZero();
  }

  @Test
  void anArrayNeedsADisk() {
    var run = Cli.run("create", "vol0", "missing", "missing");
    assertThat(run.code()).isEqualTo(2);
    assertThat(run.err()).contains("needs at least one disk");
  }

  @Test
  void aClusterMakesTheBitmapClusteredAndPrefixesTheName() {
    var run = Cli.run("create", "vol0", first, second, "--cluster", "lab", "--nodes=3", "--json");

    assertThat(run.code()).isZero();
    JsonNode json = run.json();
    assertThat(json.get("created").asBoolean()).isTrue();
    assertThat(json.get("setName").asString()).isEqualTo("lab:vol0");
    assertThat(json.get("bitmap").get("kind").asString()).isEqualTo("clustered");
    assertThat(json.get("bitmap").get("slots").asInt()).isEqualTo(3);
    JsonNode member = Cli.run("examine", "--json", first).json();
    assertThat(member.get("set_uuid")).isEqualTo(json.get("uuid"));
    assertThat(member.get("cluster_name").asString()).isEqualTo("lab");
    assertThat(member.get("feature_map").asInt()).isEqualTo(0x101);
    assertThat(member.get("bblog_size").asInt()).isZero();
  }

  /**
   * The log is directly before the ownership records and the data, where mdadm does not put one.
   */
  @Test
  void aClusteredArrayGetsABadBlockLogIfItIsAskedFor() {
    var run = Cli.run("create", "vol0", first, second, "--cluster", "lab", "--bad-block-log");

    assertThat(run.code()).isZero();
    JsonNode member = Cli.run("examine", "--json", first).json();
    assertThat(member.get("bblog_size").asInt()).isEqualTo(8);
    assertThat(member.get("bblog_offset").asInt()).isEqualTo(1984);
  }

  @Test
  void everyOptionIsStoredOnDisk() throws IOException {
    Path spare = MemberImages.sparse(directory.resolve("c"), BYTES);

    var run =
        Cli.run(
            "create",
            "vol0",
            first,
            second,
            "--bitmap-chunk",
            "64K",
            "--size",
            "8M",
            "--spare",
            spare,
            "--write-mostly",
            second,
            "--assume-clean");

    assertThat(run.code()).isZero();
    JsonNode slow = Cli.run("examine", "--json", second).json();
    assertThat(slow.get("devflags").asInt()).isEqualTo(1);
    assertThat(slow.get("size").asLong()).isEqualTo((8 << 20) / 512);
    assertThat(slow.get("state").asString()).isEqualTo("clean");
    assertThat(slow.get("resync_offset").asString()).isEqualTo("max");
    assertThat(Cli.run("examine", "--json", first).json().get("devflags").asInt()).isZero();
    assertThat(Cli.run("examine", "--json", spare).json().get("role").asString())
        .isEqualTo("spare");
    JsonNode slot = Cli.run("examine-bitmap", "--json", first).json().get("slots").get(0);
    assertThat(slot.get("chunkBytes").asInt()).isEqualTo(65536);
    assertThat(slot.get("dirtyChunks").asInt()).isZero();
  }

  @Test
  void allMembersRecordTheSameCreationTime() {
    Cli.run("create", "vol0", first, second);

    JsonNode members = Cli.run("examine", "--json", first, second).json();
    assertThat(members.get(0).get("ctime")).isEqualTo(members.get(1).get("ctime"));
    assertThat(members.get(0).get("device_uuid")).isNotEqualTo(members.get(1).get("device_uuid"));
  }

  @Test
  void oneMemberIsAcceptedWithAWarning() {
    var run = Cli.run("create", "vol0", first);

    assertThat(run.code()).isZero();
    assertThat(run.err()).startsWith("mirrorctl: note: an array of one member");
  }

  @Test
  void aDryRunPrintsThePlanAndWritesNothing() throws IOException {
    var run = Cli.run("create", "vol0", first, second, "--dry-run");

    assertThat(run.code()).isZero();
    assertThat(run.out()).startsWith("would create array vol0\n");
    assertThat(Files.mismatch(first, MemberImages.sparse(directory.resolve("zero"), BYTES)))
        .isEqualTo(-1);
  }

  @Test
  void aMemberOfAnotherArrayIsRefusedToProtectIt() throws IOException {
    Cli.run("create", "old", first);
    byte[] before = MemberImages.read(first, 0, 65536);

    var run = Cli.run("create", "vol0", second, first);

    assertThat(run.code()).isEqualTo(4);
    assertThat(run.err())
        .startsWith("mirrorctl: " + first + " holds a member of md array ")
        .containsSubsequence("use an empty disk", "contents are lost", "--force overwrites it")
        .hasLineCount(1);
    assertThat(MemberImages.read(first, 0, 65536)).isEqualTo(before);
    assertThat(MemberImages.read(second, 0, 65536)).isEqualTo(new byte[65536]);
  }

  @Test
  void aFileSystemIsRefusedUnlessForced() throws IOException {
    MemberImages.write(first, 1080, HexFormat.of().parseHex("53ef"));

    var refused = Cli.run("create", "vol0", first, second);
    assertThat(refused.code()).isEqualTo(4);
    assertThat(refused.err()).contains("an ext2, ext3 or ext4 file system");

    assertThat(Cli.run("create", "vol0", first, second, "--force").code()).isZero();
    assertThat(Cli.run("examine", first, second).code()).isZero();
  }

  @Test
  void forceLeavesNoSuperblockOfAnotherVersionBehind() throws IOException {
    long offset = ((BYTES / 512 - 16) & ~7L) * 512;
    MemberImages.write(first, offset, HexFormat.of().parseHex("fc4e2ba901000000"));

    assertThat(Cli.run("create", "vol0", first, second).code()).isEqualTo(4);
    assertThat(Cli.run("create", "vol0", first, second, "--force").code()).isZero();

    assertThat(MemberImages.read(first, offset, 4096)).isEqualTo(new byte[4096]);
    assertThat(Cli.run("examine", first).code()).isZero();
  }

  @Test
  void aDiskInUseIsNamedWithItsUser() throws IOException {
    try (var _ = FileDevice.open(second, new DeviceAccess.Exclusive())) {
      var run = Cli.run("create", "vol0", first, second);

      assertThat(run.code()).isEqualTo(4);
      assertThat(run.err()).contains(second + " is in use by this process itself; stop that first");
    }
    assertThat(MemberImages.read(first, 0, 65536)).isEqualTo(new byte[65536]);
  }

  @Test
  void aDiskThatIsTooSmallIsNamed() throws IOException {
    Path small = MemberImages.sparse(directory.resolve("small"), 64 << 10);

    var run = Cli.run("create", "vol0", first, small);

    assertThat(run.code()).isEqualTo(1);
    assertThat(run.err()).contains(small.toString(), "too small");
    assertThat(MemberImages.read(first, 0, 65536)).isEqualTo(new byte[65536]);
  }

  @Test
  void aMissingDiskIsNamedAndNothingIsWritten() throws IOException {
    var run = Cli.run("create", "vol0", first, directory.resolve("nothing"));

    assertThat(run.code()).isEqualTo(1);
    assertThat(run.err())
        .contains(directory + "/nothing: No such file or directory; check the name");
    assertThat(MemberImages.read(first, 0, 65536)).isEqualTo(new byte[65536]);
  }

  @Test
  void moreThanEightMembersAreAUsageError() throws IOException {
    var words = new ArrayList<Object>(List.of("create", "vol0"));
    for (int i = 0; i < 9; i++) {
      words.add(MemberImages.sparse(directory.resolve("member" + i), BYTES));
    }

    var run = Cli.run(words.toArray());

    assertThat(run.code()).isEqualTo(2);
    assertThat(run.err()).contains("9 members", "1 to 8");
  }

  @Test
  void specifyingTheSameDiskTwiceIsRejected() throws IOException {
    Path link = Files.createSymbolicLink(directory.resolve("link"), first);

    var run = Cli.run("create", "vol0", first, link);

    assertThat(run.code()).isEqualTo(2);
    assertThat(run.err()).contains("are the same disk");
  }

  @ParameterizedTest
  @ValueSource(
      strings = {
        "",
        "a:b",
        "a/b",
        "a+b",
        "-x",
        ".x",
        "_x",
        "a b",
        "ü",
        "x123456789012345678901234567890x"
      })
  void invalidNamesAreAUsageError(String name) {
    var run = Cli.run("create", "--", name, first, second);

    assertThat(run.code()).isEqualTo(2);
    assertThat(run.err()).contains("a name may contain ");
  }

  @ParameterizedTest
  @CsvSource({
    "--bitmap=clustered, specify its name with --cluster",
    "--nodes=3, specify its name with --cluster",
    "--bitmap=internal --cluster=lab, need a clustered bitmap",
    "--cluster=a/b, a name may contain only letters",
    "--cluster=_lab, a name may contain only letters",
    "--size=1000, a multiple of 1K",
    "--size=0, a multiple of 1K",
    "--size=x, is not a valid size",
    "--bitmap-chunk=0, a power of two",
    "--bitmap-chunk=100000, a power of two",
    "--bitmap-chunk=2K, a power of two from 4K",
    "--bitmap-chunk=4G, to 2G",
    "--bitmap-chunk=max, a power of two",
    "--cluster=lab --nodes=1, 2 to 256",
    "--cluster=lab --nodes=257, 2 to 256",
    "--bitmap-chunk=64K --bitmap=none, cannot be combined",
    "--checksums --no-checksums, contradict each other",
    "--bitmap=maybe, expected one of",
    "--write-mostly=/dev/null, the disk must be one of the members",
  })
  void contradictoryOptionsAreAUsageError(String options, String why) throws IOException {
    var arguments = new ArrayList<Object>(List.of("create", "vol0", first, second));
    arguments.addAll(WORDS.splitToList(options));

    var run = Cli.run(arguments.toArray());

    assertThat(run.code()).isEqualTo(2);
    assertThat(run.err()).contains(why).endsWith("; see mirrorctl create --help\n");
    assertThat(MemberImages.read(first, 0, 65536)).isEqualTo(new byte[65536]);
  }

  @Test
  void anImpossibleRequestFails() {
    var run = Cli.run("create", "vol0", first, second, "--size=1T");

    assertThat(run.code()).isEqualTo(1);
    assertThat(run.err()).contains("too small");
  }
}
