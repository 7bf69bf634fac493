package io.mirrorctl.cli.command;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimFault;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.client.NbdClientConfig;
import io.mirrorctl.nbd.client.NbdDevice;
import io.mirrorctl.nbd.server.NbdExports;
import io.mirrorctl.nbd.server.NbdServer;
import io.mirrorctl.nbd.server.NbdServerConfig;
import io.mirrorctl.net.Endpoint;
import java.io.IOException;
import java.net.StandardProtocolFamily;
import java.net.UnixDomainSocketAddress;
import java.nio.ByteBuffer;
import java.nio.channels.ServerSocketChannel;
import java.nio.channels.SocketChannel;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import org.awaitility.Awaitility;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import tools.jackson.databind.JsonNode;

class NodeCommandsTest {
  /**
   * An offset that is certainly within the data area, wherever create places the start of that
   * area.
   */
  private static final long IN_DATA = 5 << 20;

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

  private JsonNode detail() {
    return succeed("detail", "m", "--json").json();
  }

  private List<String> states() {
    return detail().get("members").valueStream().map(m -> m.get("state").asString()).toList();
  }

  @Test
  void detailHasTheKeysThatScriptsRelyOn() throws IOException {
    List<Path> disks = rig.mirror();

    JsonNode json = detail();

    assertThat(json.propertyNames())
        .contains(
            "name",
            "uuid",
            "level",
            "sizeBytes",
            "state",
            "events",
            "bitmap",
            "members",
            "slots",
            "sync");
    assertThat(json.get("name").asString()).isEqualTo("m");
    assertThat(json.get("level").asString()).isEqualTo("raid1");
    assertThat(json.get("state").asString()).isEqualTo("clean");
    assertThat(json.get("sizeBytes").asLong()).isBetween(1L << 20, NodeRig.DISK_BYTES);
    assertThat(json.get("bitmap").get("kind").asString()).isEqualTo("internal");
    assertThat(json.get("bitmap").get("chunkBytes").asLong()).isEqualTo(NodeRig.CHUNK_BYTES);
    assertThat(json.get("sync").isNull()).isTrue();
    JsonNode member = json.get("members").get(1);
    assertThat(member.get("index").asInt()).isEqualTo(1);
    assertThat(member.get("path").asString()).isEqualTo(disks.get(1).toString());
    assertThat(member.get("state").asString()).isEqualTo("in-sync");
    assertThat(member.get("readErrors").asInt()).isZero();
    JsonNode slot = json.get("slots").get(0);
    assertThat(slot.get("slot").asInt()).isZero();
    assertThat(slot.get("node").asString()).isEqualTo("n1");
    assertThat(slot.get("dirtyChunks").asInt()).isZero();
  }

  @Test
  void humanReadableDetailShowsMembersAndBitmap() throws IOException {
    List<Path> disks = rig.mirror();

    assertThat(succeed("detail", "m").out())
        .contains("State : clean", "internal, chunks of 64 KiB", disks.get(0).toString());

    succeed("fail", "m", disks.get(1));
    assertThat(succeed("detail", "m").out()).contains("faulty: failed by the operator");
  }

  @Test
  void statusShowsEachArrayInALine() throws IOException {
    assertThat(succeed("status").out()).isEqualTo("no arrays\n");
    List<Path> disks = rig.mirror();
    assertThat(succeed("status").out()).hasLineCount(1).contains("m : clean raid1", "[2/2] [UU]");

    succeed("fail", "m", disks.get(1));

    assertThat(succeed("status").out()).contains("m : degraded raid1", "[2/1] [U_]");
    JsonNode status = succeed("status", "--json").json();
    JsonNode array = status.get("arrays").get(0);
    assertThat(array.get("map").asString()).isEqualTo("U_");
    assertThat(array.get("inSync").asInt()).isEqualTo(1);
    assertThat(status.get("diskIo").get("by").asString()).isEqualTo("aio");
    assertThat(status.get("diskIo").get("reason").isNull()).isTrue();
  }

  /** Corresponds to mdadm's test 01r1fail. */
  @Test
  void aMemberIsFailedRemovedAndReAdded() throws IOException {
    List<Path> disks = rig.mirror();

    assertThat(succeed("fail", "m", disks.get(1)).out())
        .endsWith("\nm: degraded, 1 of 2 members in sync\n");
    assertThat(states()).containsExactly("in-sync", "faulty");
    succeed("re-add", "m", disks.get(1));
    succeed("wait", "m", "--for", "in-sync");
    succeed("fail", "m", disks.get(1));
    succeed("remove", "m", disks.get(1));
    assertThat(states()).containsExactly("in-sync");
    succeed("re-add", "m", disks.get(1));
    succeed("wait", "m", "--for", "in-sync");

    assertThat(states()).containsExactly("in-sync", "in-sync");
  }

  /** Disks have by-id names as well as the names that appear in the kernel log. */
  @Test
  void aMemberIsKnownByEachOfItsPaths() throws IOException {
    List<Path> disks = rig.mirror();
    Path other = Files.createSymbolicLink(directory.resolve("by-id"), disks.get(1));

    assertThat(rig.run("add", "m", other).err()).contains(disks.get(1) + " is in m already");
    assertThat(succeed("fail", "m", other).out()).startsWith(disks.get(1) + " is no longer used");
    assertThat(states()).containsExactly("in-sync", "faulty");
    succeed("re-add", "m", other, "--wait");
    succeed("fail", "m", other);
    succeed("remove", "m", other);

    assertThat(states()).containsExactly("in-sync");
  }

  @Test
  void theLastMemberIsProtectedAndAMemberInUseIsNotRemoved() throws IOException {
    List<Path> disks = rig.mirror();

    assertThat(rig.run("remove", "m", disks.get(1)).code()).isEqualTo(1);
    succeed("fail", "m", disks.get(1));
    Cli.Run refused = rig.run("fail", "m", disks.get(0));

    assertThat(refused.code()).isEqualTo(4);
    assertThat(refused.err()).contains("last in-sync member");
  }

  @Test
  void aDiskIsAddedAsASpareAndTakesOverAutomatically() throws IOException {
    List<Path> disks = rig.mirror();
    Path spare = rig.file("spare", NodeRig.DISK_BYTES);

    succeed("add", "m", spare);
    assertThat(states()).containsExactly("in-sync", "in-sync", "spare");
    succeed("fail", "m", disks.get(0));
    succeed("wait", "m", "--for", "in-sync");

    assertThat(states()).containsExactlyInAnyOrder("faulty", "in-sync", "in-sync");
  }

  @Test
  void addWithWaitReturnsWhenTheDiskHoldsAllData() throws IOException {
    List<Path> disks = rig.mirror();
    succeed("fail", "m", disks.get(1));
    succeed("remove", "m", disks.get(1));

    Cli.Run run = succeed("add", "m", rig.file("c", NodeRig.DISK_BYTES), "--wait");

    assertThat(run.out()).contains("\nm: clean, 2 of 2 members in sync\n");
  }

  @ParameterizedTest
  @ValueSource(strings = {"--bitmap=internal", "--cluster=c"})
  void addWithWaitReportsSectorsThatNoDiskCouldRead(String bitmap) throws IOException {
    SimDisk failingDisk = new SimDisk("sick", NodeRig.DISK_BYTES);
    // Write data, so that the range is not a hole.
    failingDisk.write(5 << 20, ByteBuffer.allocate(1 << 16), WriteOption.NONE);
    var exports = new NbdExports();
    exports.add("sick", failingDisk, "");
    Path socket = directory.resolve("sick.sock");
    try (var _ = NbdServer.start(NbdServerConfig.on(new Endpoint.Unix(socket)), exports)) {
      String disk = "nbd+unix:///sick?socket=" + socket;
      assertThat(Cli.run("create", "m", disk, "--assume-clean", bitmap).code()).isZero();
      succeed("assemble", "m", disk, "--force"); // Assemble the array for this node alone.
      succeed("grow", "m", "--members", 2);
      failingDisk.inject(SimFault.reads(SectorRange.ofLength(5 << 11, 1), IoFailure.MEDIUM));
      Path added = rig.file("c", NodeRig.DISK_BYTES);

      Cli.Run run = rig.run("add", "m", added, "--wait");

      assertThat(run.code()).isEqualTo(1);
      assertThat(run.out()).contains("\nm: clean, 2 of 2 members in sync\n");
      assertThat(run.err())
          .contains(
              added + " is missing 512 bytes of data that could not be read from any other disk");
      assertThat(Cli.run("examine", added).out()).contains("Bad Sectors : 10240");
      succeed("stop", "m");
    }
  }

  @Test
  void aDiskWithOtherDataIsRefusedAndLeftAloneUnlessForced() throws IOException {
    rig.mirror();
    Path other = rig.members(BitmapKind.INTERNAL, "c", "d").getFirst();

    Cli.Run refused = rig.run("add", "m", other);
    assertThat(refused.code()).isEqualTo(4);
    assertThat(refused.err()).contains(other.toString());

    // If the node had kept the disk open, the disk would be busy now.
    assertThat(succeed("add", "m", other, "--force").code()).isZero();
  }

  /** Corresponds to mdadm's test 01replace. */
  @Test
  void aMemberIsReplacedWhileItStaysInUse() throws IOException {
    List<Path> disks = rig.mirror();
    Path next = rig.file("next", NodeRig.DISK_BYTES);

    succeed("replace", "m", disks.get(0), "--with", next);
    succeed("wait", "m");

    assertThat(
            detail()
                .get("members")
                .valueStream()
                .filter(m -> m.get("state").asString().equals("in-sync")))
        .extracting(m -> m.get("path").asString())
        .containsExactlyInAnyOrder(next.toString(), disks.get(1).toString());
  }

  /** Corresponds to mdadm's test 02r1add. */
  @Test
  void anArrayGrowsInMembersAndSize() throws IOException {
    rig.mirror();
    long before = detail().get("sizeBytes").asLong();
    succeed("add", "m", rig.file("c", NodeRig.DISK_BYTES));

    succeed("grow", "m", "--members", "3");
    succeed("wait", "m", "--for", "in-sync");
    assertThat(states()).containsExactly("in-sync", "in-sync", "in-sync");
    assertThat(detail().get("raidDisks").asInt()).isEqualTo(3);

    succeed("grow", "m", "--size", "1M", "--force");
    succeed("grow", "m", "--size", "max");
    succeed("wait", "m", "--for", "in-sync");
    assertThat(detail().get("sizeBytes").asLong()).isEqualTo(before);
  }

  @Test
  void anArrayShrinksOnlyWithForce() throws IOException {
    rig.mirror();

    Cli.Run refused = rig.run("grow", "m", "--size", "1M");
    assertThat(refused.code()).isEqualTo(4);
    assertThat(refused.err()).contains("loses");
    assertThat(rig.run("grow", "m", "--size", "1T").code()).isEqualTo(1);
    assertThat(rig.run("grow", "m").code()).isEqualTo(2);

    succeed("grow", "m", "--size", "1M", "--force");
    assertThat(detail().get("sizeBytes").asLong()).isEqualTo(1 << 20);
  }

  @Test
  void clientsGetTheRequestedLogicalBlockSize() throws IOException {
    rig.mirror();

    assertThat(succeed("grow", "m", "--logical-block-size", "4096", "--dry-run").out())
        .contains("m would have logical blocks of 4096 bytes");
    assertThat(detail().get("logicalBlockBytes").asInt()).isZero();
    succeed("grow", "m", "--logical-block-size", "4096");
    assertThat(detail().get("logicalBlockBytes").asInt()).isEqualTo(4096);
    succeed("grow", "m", "--logical-block-size", "0");
    assertThat(detail().get("logicalBlockBytes").asInt()).isZero();
  }

  @Test
  void aClusteredArrayAssembledByForceKeepsItsLogicalBlockSize() throws IOException {
    List<Path> disks = rig.members(BitmapKind.CLUSTERED, "a", "b");
    succeed("assemble", "m", disks.get(0), disks.get(1), "--force");

    Cli.Run refused = rig.run("grow", "m", "--logical-block-size", "4096");

    assertThat(refused.code()).isEqualTo(1);
    assertThat(refused.err()).contains("only a node of a cluster");
    assertThat(states()).containsExactly("in-sync", "in-sync");
  }

  @Test
  void checkListsMismatchesAndRepairCopiesFromTheSpecifiedDisk() throws IOException {
    List<Path> disks = rig.mirror();
    assertThat(succeed("check", "m").out()).contains("no differences");
    NodeRig.overwrite(disks.get(1), IN_DATA, "not the same");

    Cli.Run differs = rig.run("check", "m", "--json");
    assertThat(differs.code()).isEqualTo(1);
    JsonNode json = differs.json();
    assertThat(json.get("mismatchBytes").asLong()).isPositive();
    JsonNode range = json.get("mismatches").get(0);
    assertThat(range.get("lastSector").asLong()).isEqualTo(range.get("firstSector").asLong());
    assertThat(range.get("groups").get(1).get(0).asString()).isEqualTo(disks.get(1).toString());
    assertThat(rig.run("check", "m").out())
        .contains("differ: " + disks.get(0) + " / " + disks.get(1));

    assertThat(rig.run("repair", "m", "--from", directory.resolve("zz")).code()).isEqualTo(1);
    assertThat(succeed("repair", "m", "--from", disks.get(1)).out()).contains("made equal");

    assertThat(succeed("check", "m").out()).contains("no differences");
    succeed("stop", "m");
    assertThat(Files.mismatch(disks.get(0), disks.get(1))).isLessThan(IN_DATA);
    byte[] repaired = Files.readAllBytes(disks.get(0));
    assertThat(new String(repaired, (int) IN_DATA, 12, UTF_8)).isEqualTo("not the same");
  }

  @Test
  void syncIsPausedAndItsSpeedLimited() throws IOException {
    List<Path> disks = rig.mirror();
    succeed("fail", "m", disks.get(1));
    succeed("remove", "m", disks.get(1));
    succeed("sync", "m", "--pause", "--min", "1M", "--max", "100M");
    succeed("add", "m", rig.file("c", NodeRig.DISK_BYTES));

    JsonNode sync = detail().get("sync");
    assertThat(sync.get("action").asString()).isEqualTo("recovery");
    assertThat(sync.get("paused").asBoolean()).isTrue();
    assertThat(detail().get("state").asString()).isEqualTo("recovering");
    Cli.Run late = rig.run("wait", "m", "--timeout", "50ms");
    assertThat(late.code()).isEqualTo(1);
    assertThat(late.err()).contains("is not idle after 50 ms");

    succeed("sync", "m", "--max", "1K"); // This is below the minimum, which is kept for later.
    succeed("sync", "m", "--max", "max", "--resume");
    succeed("wait", "m", "--for", "in-sync");
    assertThat(rig.run("sync", "m", "--min", "1G", "--max", "1M").code()).isEqualTo(2);
    assertThat(rig.run("sync", "m").code()).isEqualTo(2);
  }

  @Test
  void cancellingWhenNothingRunsDoesNotAbortTheNextCheck() throws IOException {
    rig.mirror();

    succeed("sync", "m", "--cancel");

    assertThat(succeed("check", "m", "--json").json().get("complete").asBoolean()).isTrue();
  }

  @Test
  void aCancelledCheckReportsTheCancellationAndFails() throws Exception {
    rig.mirror();
    succeed("sync", "m", "--pause");
    CompletableFuture<Cli.Run> check =
        CompletableFuture.supplyAsync(() -> rig.run("check", "m"), Env.system().io());

    Awaitility.await().until(() -> detail().get("sync").isObject());
    succeed("sync", "m", "--cancel", "--resume");

    assertThat(check.get().code()).isEqualTo(1);
    assertThat(check.get().out()).contains("check of m interrupted");
    assertThat(succeed("check", "m").out()).contains("no differences");
  }

  @Test
  void waitingForARebuildThatCannotStartFails() throws IOException {
    List<Path> disks = rig.mirror();
    succeed("fail", "m", disks.get(1));

    Cli.Run run = rig.run("wait", "m", "--for", "in-sync");

    assertThat(run.code()).isEqualTo(1);
    assertThat(run.err()).contains("add a disk");
  }

  @Test
  void stopClosesTheDisksAndTheArrayComesUpAgain() throws IOException {
    List<Path> disks = rig.mirror();

    assertThat(succeed("stop", "m").out()).isEqualTo("m: stopped\n");
    assertThat(rig.run("detail", "m").code()).isEqualTo(1);
    assertThat(rig.run("stop", "m").err()).contains("no array m");

    succeed("assemble", "other-name", disks.get(0), disks.get(1));
    assertThat(rig.run("assemble", "m", disks.get(0), disks.get(1)).err())
        .contains("is a member of array other-name");
  }

  @Test
  void aMissingMemberNeedsRun() throws IOException {
    List<Path> disks = rig.members(BitmapKind.INTERNAL, "a", "b");

    Cli.Run refused = rig.run("assemble", "m", disks.get(0));
    assertThat(refused.code()).isNotZero();
    assertThat(refused.err()).contains("--run");

    assertThat(succeed("assemble", "m", disks.get(0), "--run").out()).contains("degraded");
  }

  /** Corresponds to mdadm's test 00readonly. */
  @Test
  void aReadOnlyArrayIsNotWrittenAtAll() throws IOException {
    List<Path> disks = rig.members(BitmapKind.INTERNAL, "a", "b");
    byte[] before = Files.readAllBytes(disks.get(0));

    succeed("assemble", "m", disks.get(0), disks.get(1), "--readonly");
    assertThat(detail().get("readOnly").asBoolean()).isTrue();
    Cli.Run refused = rig.run("fail", "m", disks.get(0));
    assertThat(refused.code()).isEqualTo(1);
    assertThat(refused.err()).contains("read-only");
    succeed("stop", "m");

    assertThat(Files.readAllBytes(disks.get(0))).isEqualTo(before);
  }

  @Test
  void aStandaloneNodeAssemblesAClusteredArrayOnlyWithForce() throws IOException {
    List<Path> disks = rig.members(BitmapKind.CLUSTERED, "a", "b");

    Cli.Run refused = rig.run("assemble", "m", disks.get(0), disks.get(1));
    assertThat(refused.code()).isEqualTo(4);
    assertThat(refused.err()).contains("--force");

    succeed("assemble", "m", disks.get(0), disks.get(1), "--force");
    assertThat(detail().get("bitmap").get("kind").asString()).isEqualTo("clustered");
  }

  @Test
  void disksOfAnArrayThatCannotBeAssembledAreClosedAgain() throws IOException {
    List<Path> one = rig.members(BitmapKind.INTERNAL, "a", "b");
    List<Path> two = rig.members(BitmapKind.INTERNAL, "c", "d");

    Cli.Run refused = rig.run("assemble", "m", one.get(0), two.get(0));
    assertThat(refused.code()).isEqualTo(1);
    assertThat(refused.err()).contains(two.get(0).toString());
    assertThat(rig.run("assemble", "m", one.get(0), directory.resolve("none")).code()).isEqualTo(1);

    succeed("assemble", "m", one.get(0), one.get(1));
    succeed("assemble", "n", two.get(0), two.get(1));
  }

  @Test
  void aMemberMayBeBehindNbd() throws IOException, InterruptedException {
    rig.mirror();

    try (NodeRig upper = NodeRig.start(Files.createDirectory(directory.resolve("upper")))) {
      List<Path> disks = upper.members(BitmapKind.INTERNAL, "x", "y");
      assertThat(upper.run("assemble", "u", disks.get(0), disks.get(1)).code()).isZero();
      assertThat(upper.run("grow", "u", "--size", "1M", "--force").code()).isZero();
      assertThat(upper.run("grow", "u", "--members", "3").code()).isZero();
      assertThat(upper.run("add", "u", rig.uri("m")).err()).isEmpty();
      Cli.Run wait = upper.run("wait", "u", "--for", "in-sync", "--json");
      assertThat(wait.json().get("members").get(2).get("path").asString()).isEqualTo(rig.uri("m"));
      assertThat(upper.run("fail", "u", rig.uri("m")).code()).isZero();
      assertThat(upper.run("remove", "u", rig.uri("m")).code()).isZero();
    }
  }

  @Test
  void clientsThatConnectAfterAGrowSeeTheNewSize() throws IOException {
    rig.mirror();
    succeed("grow", "m", "--size", "1M", "--force");
    assertThat(sizeForClients()).isEqualTo(1 << 20);

    succeed("grow", "m", "--size", "2M");

    assertThat(sizeForClients()).isEqualTo(2 << 20);
  }

  private long sizeForClients() throws IOException {
    try (NbdDevice client =
        NbdDevice.connect(NbdUri.parse(rig.uri("m")), NbdClientConfig.DEFAULT, Env.system())) {
      return client.sizeBytes();
    }
  }

  @Test
  void stoppingAnArrayDisconnectsOnlyItsClients() throws IOException {
    rig.mirror();
    try (NbdDevice client =
        NbdDevice.connect(
            NbdUri.parse(rig.uri("m")),
            NbdClientConfig.DEFAULT.withRetryLimit(Duration.ZERO),
            Env.system())) {
      client.write(0, ByteBuffer.allocate(4096), WriteOption.NONE);

      succeed("stop", "m");

      assertThatThrownBy(() -> client.write(0, ByteBuffer.allocate(4096), WriteOption.NONE))
          .isInstanceOf(IOException.class);
    }
  }

  @Test
  void withoutANodeTheExitCodeIsThree() {
    Cli.Run run = Cli.run("status", "--socket", directory.resolve("nobody.sock"));

    assertThat(run.code()).isEqualTo(3);
    assertThat(run.err()).contains("no node answers at", "mirrorctl node").hasLineCount(1);
  }

  @Test
  void errorsIncludeTheNameOfTheArray() throws IOException {
    List<Path> disks = rig.mirror();
    Path other = rig.file("other", NodeRig.DISK_BYTES);

    assertThat(rig.run("assemble", "x", disks.get(0)).err())
        .contains(disks.get(0) + " is a member of array m, which is running on this node");
    succeed("assemble", "look", disks.get(0), disks.get(1), "--readonly");
    succeed("stop", "look");
    assertThat(rig.run("fail", "m", other).err()).startsWith("mirrorctl: m: " + other);
    assertThat(rig.run("assemble", "x", other).err()).startsWith("mirrorctl: x: " + other);
    Cli.Run smaller = rig.run("grow", "m", "--size", "1M");
    assertThat(smaller.code()).isEqualTo(4);
    assertThat(smaller.err())
        .startsWith("mirrorctl: m: ")
        .contains("loses", "repeat the command with --force");
    assertThat(rig.run("grow", "m", "--size", "1T").err())
        .startsWith("mirrorctl: m: the array cannot be resized to 2147483648 sectors");
    assertThat(rig.run("grow", "m", "--members", "9").code()).isEqualTo(2);
    succeed("stop", "m");
    assertThat(rig.run("assemble", "m", disks.get(0)).err())
        .startsWith("mirrorctl: m: 1 of 2 members are missing")
        .doesNotContain("m: m");
  }

  @Test
  void badNamesAreUsageErrors() {
    assertThat(rig.run("detail", "no/slash").code()).isEqualTo(2);
    assertThat(rig.run("assemble", "m").code()).isEqualTo(2);
    assertThat(rig.run("wait", "m", "--for", "godot").code()).isEqualTo(2);
    assertThat(rig.run("wait", "m", "--timeout", "soon").code()).isEqualTo(2);
  }

  @ParameterizedTest
  @ValueSource(strings = {"status", "monitor", "ok-to-stop", "repair m", "check m", "why"})
  void aNodeOfRelease05IsRefusedWithTheRemedy(String command) throws Exception {
    Path socket = directory.resolve("older.sock");
    try (var older = ServerSocketChannel.open(StandardProtocolFamily.UNIX)) {
      older.bind(UnixDomainSocketAddress.of(socket));
      Thread.ofPlatform().daemon().start(() -> answerOnlyStatus(older));
      List<Object> arguments = new ArrayList<>(List.of((Object[]) command.split(" ", -1)));
      arguments.addAll(List.of("--socket", socket));

      Cli.Run run = Cli.run(arguments.toArray());

      assertThat(run.code()).as(run.err()).isOne();
      assertThat(run.err()).contains("runs release 0.5 or older", "upgrade to 0.6 first");
    }
  }

  private static void answerOnlyStatus(ServerSocketChannel node) {
    while (node.isOpen()) {
      try (SocketChannel client = node.accept()) {
        ByteBuffer request = ByteBuffer.allocate(1000);
        client.read(request);
        boolean known = UTF_8.decode(request.flip()).toString().startsWith("{\"do\":\"status\"");
        client.write(
            UTF_8.encode(
                known
                    ? "{\"reply\":\"done\",\"value\":[]}\n"
                    : """
                    {"reply":"failed","exit":2,\
                    "message":"this is no request that a node of this release knows"}
                    """));
      } catch (IOException e) {
        return; // The test has finished.
      }
    }
  }
}
