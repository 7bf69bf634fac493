package io.mirrorctl.cli.command;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.block.FileDevice;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.MemberMetadata;
import io.mirrorctl.core.format.SuperblockReadResult;
import io.mirrorctl.node.daemon.NodeConfig;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.ScanConfig;
import io.mirrorctl.node.daemon.WantedArray;
import io.mirrorctl.node.daemon.process.NodeDaemon;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.channels.FileChannel;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.util.Arrays;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import org.awaitility.Awaitility;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;
import org.junit.jupiter.params.provider.ValueSource;

/**
 * Verifies that clients get either the array that they expect or no array, no matter how the disks
 * have been renamed.
 */
class ArrayIdentityTest {
  private static final int DATA_OFFSET = 0x80;

  @TempDir Path directory;
  private NodeDaemon node;

  @AfterEach
  void stop() throws IOException {
    if (node != null) {
      node.close();
    }
  }

  /** Creates an array on the given disks, whose data begins with the array's name. */
  private void create(String name, String... disks) throws IOException {
    Object[] arguments = new Object[disks.length + 3];
    arguments[0] = "create";
    arguments[1] = name;
    arguments[2] = "--assume-clean";
    for (int i = 0; i < disks.length; i++) {
      arguments[i + 3] = MemberImages.sparse(at(disks[i]), 8 << 20);
    }
    assertThat(Cli.run(arguments).code()).isZero();
    for (String disk : disks) {
      long data = MemberImages.superblockInt(at(disk), DATA_OFFSET) * 512L;
      MemberImages.write(at(disk), data, Arrays.copyOf(name.getBytes(UTF_8), 16));
    }
  }

  private Path at(String disk) {
    return directory.resolve(disk);
  }

  private List<String> paths(String... disks) {
    return Arrays.stream(disks).map(disk -> at(disk).toString()).toList();
  }

  private WantedArray wanted(String name, boolean run, String... disks) {
    return new WantedArray(name, paths(disks), Optional.empty(), run, false, false);
  }

  private ScanConfig config(WantedArray... arrays) {
    return new ScanConfig(List.of(), List.of(arrays));
  }

  /** Starts a node, which remembers the arrays that earlier nodes of the test used. */
  private void start(ScanConfig scan, NodeRequest.Assemble... manual) throws Exception {
    if (node != null) {
      node.close();
    }
    node =
        NodeDaemon.start(
            NodeConfig.of("n1")
                .withSocket(directory.resolve("node.sock"))
                .withArrays(manual)
                .withScan(scan.withLast(directory.resolve("state/n1.json"))),
            Env.system());
  }

  private Cli.Run run(Object... arguments) {
    return Cli.at(node.socket().orElseThrow(), arguments);
  }

  /** Returns the data that clients of the array read. */
  private String served(String array) throws IOException {
    ByteBuffer begin = ByteBuffer.allocate(16);
    node.device(array).read(0, begin);
    return new String(begin.array(), UTF_8).strip().replace("\0", "");
  }

  /** Renames each disk to the name of the next one, and the last disk to the name of the first. */
  private void rotate(String... disks) throws IOException {
    Files.move(at(disks[disks.length - 1]), at("aside"));
    for (int i = disks.length - 1; i > 0; i--) {
      Files.move(at(disks[i - 1]), at(disks[i]));
    }
    Files.move(at("aside"), at(disks[0]));
  }

  private void awaitRemembered(String text) {
    Awaitility.await()
        .until(() ->
            Files.exists(at("state/n1.json"))
                && Files.readString(at("state/n1.json")).contains(text));
  }

  @ParameterizedTest
  @ValueSource(booleans = {true, false})
  void arraysKeepTheirIdentityWhenTheirDiskNamesAreSwapped(boolean manual) throws Exception {
    create("one", "a", "b");
    create("two", "c", "d");
    rotate("a", "c");
    rotate("b", "d");

    if (manual) {
      start(
          config(),
          NodeRequest.Assemble.of("one", paths("a", "b")),
          NodeRequest.Assemble.of("two", paths("c", "d")));
    } else {
      start(config(wanted("one", false, "a", "b"), wanted("two", false, "c", "d")));
    }

    assertThat(served("one")).isEqualTo("one");
    assertThat(served("two")).isEqualTo("two");
    assertThat(run("detail", "one").out()).contains("the disk names have been swapped");
  }

  @Test
  void arraysKeepTheirIdentityWhenDiskNamesAreRotatedAmongThreeArrays() throws Exception {
    create("one", "a", "b");
    create("two", "c", "d");
    create("three", "e", "f");
    rotate("a", "c", "e");
    rotate("b", "d");

    start(
        config(
            wanted("one", false, "a", "b"),
            wanted("two", false, "c", "d"),
            wanted("three", false, "e", "f")));

    for (String name : List.of("one", "two", "three")) {
      assertThat(served(name)).isEqualTo(name);
    }
    assertThat(run("status").out()).doesNotContain("degraded", "waiting");
  }

  @Test
  void noArrayIsServedInPlaceOfOneWhoseDisksAreMissing() throws Exception {
    create("one", "a", "b");
    create("two", "c", "d");
    for (String disk : List.of("a", "b")) {
      Files.delete(at(disk));
    }
    Files.move(at("c"), at("a"));
    Files.move(at("d"), at("b"));

    start(config(wanted("one", false, "a", "b"), wanted("two", false, "c", "d")));

    assertThat(run("status").out()).contains("one : waiting");
    assertThat(run("detail", "one").err())
        .contains("belong to array two", "the disk names have been swapped");
  }

  /** The node remembers which array had the name, although no other array is configured. */
  @ParameterizedTest
  @ValueSource(booleans = {true, false})
  void namesSwappedWithAForeignArraysDisksAreDetected(boolean covered) throws Exception {
    create("one", "a", "b");
    create("stranger", "c", "d");
    List<String> patterns = covered ? List.of(directory + "/?") : List.of();
    var scan = new ScanConfig(patterns, List.of(wanted("one", false, "a", "b")));
    start(scan);
    awaitRemembered("\"one\"");
    node.close();
    rotate("a", "c");
    rotate("b", "d");

    start(scan);

    if (covered) {
      assertThat(served("one")).isEqualTo("one");
    } else {
      assertThat(run("detail", "one").err())
          .contains(
              "belong to array stranger", "the array that was named one on this node is now on")
          .contains(at("c").toString());
    }
  }

  @ParameterizedTest
  @ValueSource(booleans = {true, false})
  void aNodeWithoutStateServesNoOtherArrayWhileTheIntendedOneIsVisible(boolean covered)
      throws Exception {
    create("one", "a", "b");
    create("stranger", "c", "d");
    rotate("a", "c");
    rotate("b", "d");
    List<String> patterns = covered ? List.of(directory + "/?") : List.of();

    start(new ScanConfig(patterns, List.of(wanted("one", false, "a", "b"))));

    assertThat(run("status").out()).contains("one : waiting");
    assertThat(run("detail", "one").err())
        .contains("belong to array stranger", "one is on %s and %s".formatted(at("c"), at("d")));
    assertThat(run("stop", "one").code()).isZero();
    Cli.Run manual = run("assemble", "one", at("a"), at("b"));
    assertThat(manual.code()).as(manual.out()).isEqualTo(4);
    Cli.Run corrected = run("assemble", "one", at("c"), at("d"));
    assertThat(corrected.code()).as(corrected.err()).isZero();
    assertThat(served("one")).isEqualTo("one");
  }

  @Test
  void twoArraysWithTheSameNameAreDistinguishedByTheNodesSavedState() throws Exception {
    create("data", "a", "b");
    create("data", "c", "d");
    MemberImages.write(
        at("c"), MemberImages.superblockInt(at("c"), DATA_OFFSET) * 512L, "old.".getBytes(UTF_8));
    MemberImages.write(
        at("d"), MemberImages.superblockInt(at("d"), DATA_OFFSET) * 512L, "old.".getBytes(UTF_8));
    ScanConfig scan = config(wanted("data", false, "a", "b"), wanted("old", false, "c", "d"));
    start(scan);
    assertThat(served("old")).isEqualTo("old.");
    awaitRemembered("\"data\"");
    awaitRemembered("\"old\"");
    node.close();
    rotate("a", "c");
    rotate("b", "d");

    start(scan);

    assertThat(served("data")).isEqualTo("data");
    assertThat(served("old")).isEqualTo("old.");
  }

  /** The operator types the names that the disks had before the last boot. */
  @Test
  void anArrayThatHadItsOwnNameHereIsNotMistakenForAVisibleOne() throws Exception {
    create("one", "a", "b");
    create("two", "c", "d");
    start(config(wanted("one", false, "a", "b"), wanted("two", false, "c", "d")));
    awaitRemembered("\"one\"");
    awaitRemembered("\"two\"");
    assertThat(run("stop", "one").code()).isZero();
    assertThat(run("stop", "two").code()).isZero();
    start(config());

    Cli.Run manual = run("assemble", "one", at("c"), at("d"));

    assertThat(manual.code()).as(manual.out()).isEqualTo(4);
    assertThat(manual.err()).contains("belong to array two", "one is on " + at("a"));
    assertThat(run("assemble", "two", at("c"), at("d")).code()).isZero();
  }

  /** The configuration has changed, and the old disks are still present. */
  @Test
  void newlyConfiguredDisksOverrideTheRememberedOnes() throws Exception {
    create("data", "a", "b");
    create("next", "c", "d");
    start(config(wanted("data", false, "a", "b")));
    awaitRemembered("\"data\"");

    start(config(wanted("data", false, "c", "d")));

    assertThat(served("data")).isEqualTo("next");
  }

  @Test
  void theLocalNameOfAnArrayMayDifferFromItsSuperblocks() throws Exception {
    create("old", "a", "b");
    start(config(wanted("new", false, "a", "b")));

    assertThat(served("new")).isEqualTo("old");
    assertThat(run("detail", "new").out()).contains("its superblocks record the name old");
    assertThat(run("status").out()).contains("(old in its superblocks)");
    assertThat(run("stop", "new").code()).isZero();
    Cli.Run manual = run("assemble", "newer", at("a"), at("b"));
    assertThat(manual.code()).as(manual.err()).isZero();
    assertThat(manual.out()).contains("its superblocks record the name old");
  }

  /** The node's prior knowledge of the array that the operator inspects. */
  enum PriorKnowledge {
    NOTHING,
    BY_ITS_DISKS,
    BY_ITS_UUID,
    FROM_BEFORE
  }

  /** An operator identifies the correct copy by inspecting both. */
  @Tag("slow")
  @ParameterizedTest
  @EnumSource
  void theCopiesOfAStoppedArrayCanBeInspectedSideBySide(PriorKnowledge known) throws Exception {
    create("v", "a", "b");
    create("w", "c", "d");
    ScanConfig byDisks = config(wanted("v", false, "a", "b"), wanted("w", false, "c", "d"));
    ScanConfig byUuid =
        new ScanConfig(
            List.of(directory + "/?"),
            List.of(
                new WantedArray("v", List.of(), Optional.of(uuid("a")), false, false, false),
                new WantedArray("w", List.of(), Optional.of(uuid("c")), false, false, false)));
    start(
        known == PriorKnowledge.NOTHING
            ? config()
            : known == PriorKnowledge.BY_ITS_UUID ? byUuid : byDisks);
    if (known != PriorKnowledge.NOTHING) {
      awaitRemembered("\"v\"");
      awaitRemembered("\"w\"");
      assertThat(run("stop", "v").code()).isZero();
      assertThat(run("stop", "w").code()).isZero();
    }
    if (known == PriorKnowledge.FROM_BEFORE) {
      start(config());
    }

    for (List<String> pair : List.of(List.of("a", "b"), List.of("c", "d"), List.of("b", "a"))) {
      Cli.Run left = run("assemble", "left", at(pair.get(0)), "--run", "--readonly");
      Cli.Run right = run("assemble", "right", at(pair.get(1)), "--run", "--readonly");

      assertThat(left.code()).as(left.err()).isZero();
      assertThat(right.code()).as(right.err()).isZero();
      String array = pair.contains("a") ? "v" : "w";
      assertThat(served("left")).isEqualTo(array);
      assertThat(served("right")).isEqualTo(array);
      assertThat(run("config").out())
          .as("a file has each UUID once")
          .contains(at(pair.get(0)).toString(), at(pair.get(1)).toString())
          .doesNotContain("uuid");
      assertThat(run("stop", "left").code()).isZero();
      assertThat(run("stop", "right").code()).isZero();
    }
    assertThat(run("assemble", "v", at("a"), at("b")).out()).contains("clean, 2 of 2");
  }

  /** The name is new on the node, and the disks have not moved. */
  @Test
  void aConfiguredArrayCanBeUsedUnderANewName() throws Exception {
    create("v", "a", "b");
    start(config(wanted("v", false, "a", "b")));
    awaitRemembered("\"v\"");
    assertThat(run("stop", "v").code()).isZero();

    Cli.Run other = run("assemble", "other", at("a"), at("b"));

    assertThat(other.code()).as(other.err()).isZero();
    assertThat(other.out()).contains("its superblocks record the name v");
  }

  /** Inspecting one copy does not mean that the other copy has been failed. */
  @Test
  void inspectingOneCopyLeavesTheArrayUnchanged() throws Exception {
    create("v", "a", "b");
    start(config(wanted("v", false, "a", "b")));
    awaitRemembered("\"v\"");
    assertThat(run("stop", "v").code()).isZero();
    assertThat(run("assemble", "v", at("a"), "--run", "--readonly").code()).isZero();
    assertThat(run("stop", "v").code()).isZero();

    Cli.Run other = run("assemble", "v", at("b"), "--run");

    assertThat(other.code()).as(other.err()).isZero();
  }

  /** A backup copy is located where the node searches for members. */
  @Test
  void aCopyIsNotMistakenForTheOriginalDisk() throws Exception {
    create("v", "a", "b");
    var byUuid = new WantedArray("v", List.of(), Optional.of(uuid("a")), false, false, false);
    var scan = new ScanConfig(List.of(directory + "/?"), List.of(byUuid));
    start(scan);
    awaitRemembered("\"v\"");
    node.close();
    Files.copy(at("b"), at("0"));
    byte[] copy = Files.readAllBytes(at("0"));

    start(scan);

    assertThat(run("status").out()).contains("v : clean");
    assertThat(run("detail", "v").out())
        .contains("%s is a copy of %s, and is not used".formatted(at("0"), at("b")));
    assertThat(Files.readAllBytes(at("0"))).isEqualTo(copy);
  }

  private UUID uuid(String disk) throws IOException {
    try (FileDevice device = FileDevice.open(at(disk), new DeviceAccess.ReadOnly())) {
      return ((SuperblockReadResult.Valid) MemberMetadata.read(device).superblock())
          .superblock()
          .setUuid();
    }
  }

  /** Replaces x1 with x3, while the configuration still lists x1. */
  private ScanConfig replaceFirstDisk() throws Exception {
    create("web", "x1", "x2");
    ScanConfig scan = config(wanted("web", false, "x1", "x2"));
    start(scan);
    MemberImages.sparse(at("x3"), 8 << 20);
    Cli.Run replaced = run("replace", "web", at("x1"), "--with", at("x3"), "--wait");
    assertThat(replaced.code()).as(replaced.err()).isZero();
    assertThat(replaced.out())
        .contains("does not cover " + at("x3"))
        .contains(
            "web needs this line below arrays: in its configuration file: disks: [\"%s\", \"%s\"]"
                .formatted(at("x2"), at("x3")));
    assertThat(run("remove", "web", at("x1")).code()).isZero();
    awaitRemembered("[\"%s\",\"%s\"]".formatted(at("x2"), at("x3")));
    return scan;
  }

  @ParameterizedTest
  @ValueSource(booleans = {true, false})
  void aReplacementDiskIsFoundAtTheNextStart(boolean oldDiskPresent) throws Exception {
    ScanConfig scan = replaceFirstDisk();
    node.close();
    if (!oldDiskPresent) {
      Files.delete(at("x1"));
    }

    start(scan);

    assertThat(run("status").out()).contains("web : clean", "[2/2]");
    assertThat(run("detail", "web").out())
        .contains(at("x3") + " is also a member")
        .doesNotContain("re-add", "--run");
  }

  /** The second new disk gets the device number that the first disk had. */
  @Test
  void twoReplacementDisksAreFoundAtTheNextStart() throws Exception {
    ScanConfig scan = replaceFirstDisk();
    MemberImages.sparse(at("x4"), 8 << 20);
    Cli.Run second = run("replace", "web", at("x2"), "--with", at("x4"), "--wait");
    assertThat(second.code()).as(second.err()).isZero();
    assertThat(run("remove", "web", at("x2")).code()).isZero();
    awaitRemembered("[\"%s\",\"%s\"]".formatted(at("x3"), at("x4")));

    start(scan);

    assertThat(run("status").out()).contains("web : clean", "[2/2]");
  }

  /** This happens on another host, or in a container without persistent state. */
  @Test
  void aNodeWithoutStateReportsTheReplacementAndNeverSuggestsTheOldDisk() throws Exception {
    ScanConfig scan = replaceFirstDisk();
    node.close();
    Files.delete(at("state/n1.json"));

    start(scan);

    String message = run("detail", "web").err();
    assertThat(message)
        .contains(at("x3") + " belongs to the array")
        .doesNotContain("re-add", "--run");
    String[] advice = message.substring(message.indexOf("mirrorctl assemble")).strip().split(" ");
    Cli.Run manual = run(Arrays.copyOfRange(advice, 1, advice.length, Object[].class));
    assertThat(manual.code()).as(manual.err()).isZero();
    assertThat(manual.out()).contains("clean, 2 of 2");
  }

  @Test
  void namingOnlyTheOldDiskSuggestsTheOthers() throws Exception {
    replaceFirstDisk();
    assertThat(run("stop", "web").code()).isZero();
    node.close();
    Files.delete(at("state/n1.json"));
    start(config());

    Cli.Run alone = run("assemble", "web", at("x1"), "--run");
    assertThat(alone.code()).isEqualTo(4);
    assertThat(alone.err())
        .contains("kept running without " + at("x1"))
        .endsWith("mirrorctl assemble web %s %s\n".formatted(at("x2"), at("x3")));
    assertThat(run("assemble", "web", at("x1")).err())
        .contains("%s and %s belong to the array".formatted(at("x2"), at("x3")))
        .endsWith("mirrorctl assemble web %s %s\n".formatted(at("x2"), at("x3")));
  }

  /**
   * On another host, or on a node without saved state, the neighboring disk reveals that the disk
   * is stale.
   */
  @ParameterizedTest
  @ValueSource(booleans = {true, false})
  void aStaleDiskDoesNotStartTheArrayAloneBesideANewerOne(boolean run) throws Exception {
    create("v", "a", "b");
    start(config(wanted("v", false, "a", "b")));
    assertThat(run("fail", "v", at("a")).code()).isZero();
    assertThat(run("stop", "v").code()).isZero();
    node.close();
    boolean _ = Files.deleteIfExists(at("state/n1.json"));
    start(config());

    Cli.Run alone = run ? run("assemble", "v", at("a"), "--run") : run("assemble", "v", at("a"));

    assertThat(alone.code()).as(alone.err()).isEqualTo(4);
    assertThat(alone.err())
        .contains("kept running without " + at("a"))
        .endsWith("mirrorctl assemble v %s\n".formatted(at("b")));
    assertThat(run("assemble", "v", at("b")).code()).isZero();
    assertThat(run("stop", "v").code()).isZero();
    assertThat(run("assemble", "v", at("a"), "--run", "--force").code()).isZero();
  }

  /**
   * One of two members failed. The other member, which kept running alone, is missing at the next
   * start.
   */
  @ParameterizedTest
  @ValueSource(booleans = {true, false})
  void aFailedDiskDoesNotStartTheArrayAloneUnlessForced(boolean renamed) throws Exception {
    create("v", "a", "b");
    ScanConfig scan = config(wanted("v", true, "a", "b"));
    start(scan);
    assertThat(run("fail", "v", at("a")).code()).isZero();
    awaitRemembered("[\"%s\"]".formatted(at("b")));
    node.close();
    Files.delete(at("b"));
    if (renamed) {
      Files.move(at("a"), at("b"));
    }

    start(scan);

    String message = run("detail", "v").err();
    assertThat(message)
        .contains("had failed when this node last used the array")
        .contains("which kept running on " + at("b"))
        .doesNotContain("run: true");
    assertThat(run("assemble", "--scan").out()).contains("had failed when this node last used");
    assertThat(run("stop", "v").code()).isZero();
    Path old = at(renamed ? "b" : "a");
    assertThat(run("assemble", "v", old, "--run").code()).isEqualTo(4);
    Cli.Run forced = run("assemble", "v", old, "--run", "--force");
    assertThat(forced.code()).as(forced.err()).isZero();
  }

  /** The faults that a disk can have. */
  enum DiskFault {
    MISSING,
    WIPED,
    SHORT,
    FOREIGN,
    IN_USE,
    A_DIRECTORY
  }

  @ParameterizedTest
  @EnumSource
  void withRunTheGoodDiskStartsAndTheOtherIsNamed(DiskFault fault) throws Exception {
    create("v", "a", "b");
    Path b = at("b");
    switch (fault) {
      case MISSING -> Files.delete(b);
      case WIPED -> MemberImages.write(b, MemberImages.SUPERBLOCK, new byte[4096]);
      case SHORT -> {
        try (FileChannel file = FileChannel.open(b, StandardOpenOption.WRITE)) {
          file.truncate(2 << 20);
        }
      }
      case FOREIGN -> {
        Files.delete(b);
        create("other", "b");
      }
      case A_DIRECTORY -> {
        Files.delete(b);
        Files.createDirectory(b);
      }
      case IN_USE -> {}
    }
    try (var _ =
        fault == DiskFault.IN_USE ? FileDevice.open(b, new DeviceAccess.Exclusive()) : null) {
      start(config(wanted("v", true, "a", "b")));
      assertThat(run("assemble", "--scan").code()).as("no need to wait for the disk").isZero();
      assertThat(run("status").out()).contains("v : degraded", "[2/1]");
      assertThat(run("detail", "v").out()).contains("left out: " + b);
      assertThat(served("v")).isEqualTo("v");
      assertThat(run("stop", "v").code()).isZero();

      Cli.Run manual = run("assemble", "v", b, at("a"), "--run");
      assertThat(manual.code()).as(manual.err()).isZero();
      assertThat(manual.out()).contains("left out: " + b);
    }
  }

  @Test
  void aLostDiskIsReportedAndTheAdviceStartsTheRest() throws Exception {
    create("v", "a", "b");
    Files.delete(at("b"));
    start(config());

    Cli.Run refused = run("assemble", "v", at("a"), at("b"));

    assertThat(refused.code()).isEqualTo(1);
    assertThat(refused.err())
        .contains(at("b") + ": No such file", "--run starts the array without it")
        .doesNotContain("truncate");
    assertThat(run("assemble", "v", at("a"), at("b"), "--run").code()).isZero();
  }
}
