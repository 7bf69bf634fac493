package io.mirrorctl.node;

import static java.nio.charset.StandardCharsets.ISO_8859_1;
import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.Checksums;
import io.mirrorctl.core.array.NewArray;
import io.mirrorctl.core.array.NewFiles;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.client.NbdClientConfig;
import io.mirrorctl.nbd.client.NbdDevice;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.node.daemon.ArrayDetail;
import io.mirrorctl.node.daemon.NodeEvent;
import java.io.IOException;
import java.io.RandomAccessFile;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests a standalone node through the Java API. */
class MirrorNodeTest {
  @TempDir private Path directory;
  private final List<String> events = new CopyOnWriteArrayList<>();
  private MirrorNode node;

  @BeforeEach
  void start() throws IOException {
    node = MirrorNode.local("n1");
  }

  @AfterEach
  void stop() throws IOException {
    node.close();
  }

  private String[] array(String name) throws IOException {
    List<Path> disks = List.of(directory.resolve(name + 0), directory.resolve(name + 1));
    new NewFiles(disks, 8 << 20, 0).make(name, BitmapKind.INTERNAL, "", 0, Env.system());
    return disks.stream().map(Path::toString).toArray(String[]::new);
  }

  private static String read(BlockDevice device) throws IOException {
    ByteBuffer back = ByteBuffer.allocate(512);
    device.read(0, back);
    return UTF_8.decode(back.flip().limit(5)).toString();
  }

  private static ByteBuffer block(String text) {
    return ByteBuffer.allocate(512).put(0, text.getBytes(UTF_8));
  }

  @Test
  void nbdClientsReadDataWrittenThroughTheJavaApi() throws Exception {
    BlockDevice vol = node.assemble("vol", array("vol"));
    vol.write(0, block("hello"));
    vol.flush();
    Endpoint address = node.serveNbd("unix:" + directory.resolve("nbd"));

    try (NbdDevice client =
        NbdDevice.connect(
            NbdUri.parse("nbd+unix:///vol?socket=" + ((Endpoint.Unix) address).path()),
            NbdClientConfig.DEFAULT,
            Env.system())) {
      assertThat(read(client)).isEqualTo("hello");
    }
    assertThat(node.detail("vol").members()).extracting("state").containsOnly("in-sync");
  }

  @Test
  void aListenerReceivesEventsUntilItUnsubscribes() throws Exception {
    String[] disks = array("vol");
    try (var _ = node.onEvent(this::onEvent)) {
      var _ = node.assemble("vol", disks);
      await().until(() -> events.contains("vol array-assembled"));
      node.stop("vol");
      await().until(() -> events.contains("vol array-stopped"));
    }
    var later = new CopyOnWriteArrayList<String>();
    try (var _ = node.onEvent(event -> later.add(event.event()))) {
      var _ = node.assemble("vol", disks);
      node.stop("vol");
      await().until(() -> later.contains("array-stopped"));
    }
    assertThat(events).containsOnlyOnce("vol array-assembled");
  }

  private void onEvent(NodeEvent event) {
    events.add(event.array() + " " + event.event());
    if (event.event().equals("array-assembled")) {
      throw new IllegalStateException("a listener's failure is its own");
    }
  }

  /** A stop flushes the writes, so the next flush need not report them as possibly lost. */
  @Test
  void writesBeforeAStopAreDurable() throws Exception {
    String[] disks = array("vol");
    BlockDevice vol = node.assemble("vol", disks);
    vol.write(0, block("hello"));
    node.stop("vol");
    var _ = node.assemble("vol", disks);
    vol.flush();
    assertThat(read(vol)).isEqualTo("hello");
  }

  @Test
  void aDeviceFailsWhileItsArrayIsStoppedAndNeverSwitchesToAnotherArray() throws Exception {
    String[] disks = array("vol");
    BlockDevice vol = node.assemble("vol", disks);
    node.stop("vol");
    assertThatThrownBy(() -> read(vol)).hasMessageContaining("no array vol");

    var _ = node.assemble("vol", array("other"));
    assertThatThrownBy(() -> vol.write(0, block("wrong"))).hasMessageContaining("another array");

    node.stop("vol");
    var _ = node.assemble("vol", disks);
    vol.write(0, block("right"));
    assertThat(read(vol)).isEqualTo("right");
  }

  private String disk(String name) throws IOException {
    Path file = directory.resolve(name);
    try (var disk = new RandomAccessFile(file.toFile(), "rw")) {
      disk.setLength(8 << 20);
    }
    return file.toString();
  }

  private String state(String disk) throws IOException {
    return node.detail("vol").members().stream()
        .filter(member -> member.path().equals(disk))
        .map(ArrayDetail.Member::state)
        .findFirst()
        .orElse("none");
  }

  @Test
  void aDiskIsFailedRemovedAndReAddedAndASpareTakesOver() throws Exception {
    String a = disk("a");
    String b = disk("b");
    String c = disk("c");
    BlockDevice vol = node.create(NewArray.of("vol", a, b).withAssumeClean());
    vol.write(0, block("kept!"));

    assertThat(node.fail("vol", b).sentence()).startsWith(b + " is no longer used");
    assertThat(state(b)).isEqualTo("faulty");
    assertThat(node.remove("vol", b).array().members()).hasSize(1);
    assertThat(node.reAdd("vol", b).disk()).isEqualTo(b);
    assertThat(node.awaitInSync("vol", Duration.ofMinutes(1)).state()).isIn("clean", "active");
    assertThat(node.add("vol", c).sentence()).startsWith(c + " is a spare");

    var _ = node.fail("vol", a);
    var _ = node.awaitInSync("vol", Duration.ofMinutes(1));
    assertThat(state(c)).isEqualTo("in-sync");
    assertThat(read(vol)).isEqualTo("kept!");
  }

  @Test
  void aDiskReplacesAnother() throws Exception {
    String a = disk("a");
    String b = disk("b");
    String c = disk("c");
    BlockDevice vol = node.create(NewArray.of("vol", a, b).withAssumeClean());
    vol.write(0, block("kept!"));

    var _ = node.replace("vol", a, c);
    var _ = node.awaitInSync("vol", Duration.ofMinutes(1));
    var _ = node.remove("vol", a);

    assertThat(node.detail("vol").members())
        .extracting(ArrayDetail.Member::path)
        .containsExactlyInAnyOrder(b, c);
    assertThat(node.detail("vol").state()).isIn("clean", "active");
  }

  @Test
  void aReplacedDiskIsRemovedUnlessItsDataMayBeNeeded() throws Exception {
    String a = disk("a");
    String b = disk("b");
    String c = disk("c");
    BlockDevice vol = node.create(NewArray.of("vol", a).withChecksums(Checksums.Verify.CACHED));
    vol.write(0, block("kept!"));
    vol.flush();
    assertThat(node.replaceAndRemove("vol", a, b).array().members())
        .extracting(ArrayDetail.Member::path)
        .containsExactly(b);
    assertThat(read(vol)).isEqualTo("kept!");

    try (var file = new RandomAccessFile(b, "rw")) {
      file.seek(Files.readString(Path.of(b), ISO_8859_1).indexOf("kept!"));
      file.write('!');
    }
    assertThatThrownBy(() -> node.replaceAndRemove("vol", b, c))
        .isInstanceOfSatisfying(
            ArrayException.class,
            e -> assertThat(e.reason()).isEqualTo(ArrayException.Reason.PROTECTED));
    ArrayDetail after = node.remove("vol", b).array();
    assertThat(after.members()).hasSize(1);
    assertThat(after.notices()).anyMatch(notice -> notice.startsWith("keep " + b));
  }

  @Test
  void aMissingMemberLeadsToAdviceThatWorks() throws Exception {
    String[] disks = array("vol");
    assertThatThrownBy(() -> node.assemble("vol", disks[0]))
        .hasMessageContaining("MirrorNode.assembleDegraded");
    assertThat(node.assembleDegraded("vol", disks[0]).sizeBytes()).isPositive();
  }

  @Test
  void disksThatContainDataAreUsedOnlyWithForce() throws Exception {
    String[] old = array("old");
    String a = disk("a");
    assertThatThrownBy(() -> node.create(NewArray.of("vol", a, old[0])))
        .hasMessageContainingAll(old[0], "holds", "NewArray.withForce()");
    var _ = node.create(NewArray.of("vol", a, disk("b")));

    assertThatThrownBy(() -> node.add("vol", old[0]))
        .hasMessageContainingAll(old[0], "addWithForce");
    assertThatThrownBy(() -> node.replace("vol", a, old[0]))
        .hasMessageContaining("replaceWithForce");
    assertThat(node.detail("vol").members()).hasSize(2);

    assertThat(node.addWithForce("vol", old[0]).array().members()).hasSize(3);
    assertThat(node.replaceWithForce("vol", a, old[1]).array().members()).hasSize(4);
  }

  @Tag("slow")
  @Test
  void createRejectsANameInUseAndBusyOrMissingDisks() throws Exception {
    String a = disk("a");
    String b = disk("b");
    var _ = node.create(NewArray.of("vol", a));

    assertThatThrownBy(() -> node.create(NewArray.of("vol", b)))
        .hasMessage("vol is assembled already; stop it first");
    assertThat(Files.readAllBytes(Path.of(b))).containsOnly(0);
    assertThatThrownBy(() -> node.create(NewArray.of("other", a).withForce()))
        .hasMessageContainingAll(a, "in use");
    assertThatThrownBy(() -> node.create(NewArray.of("other", a + "x")))
        .hasMessageContainingAll(a + "x: No such file or directory; check the name");
  }

  @Test
  void aStandaloneNodeReportsThatItHasNoCluster() {
    assertThatThrownBy(node::cluster).hasMessageContaining("belongs to no cluster");
  }
}
