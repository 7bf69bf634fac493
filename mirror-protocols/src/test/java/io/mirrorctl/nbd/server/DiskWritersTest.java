package io.mirrorctl.nbd.server;

import static io.mirrorctl.nbd.FencedServer.node;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatExceptionOfType;
import static org.assertj.core.api.Assertions.assertThatIOException;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.StallTolerantClock;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimOperation;
import io.mirrorctl.nbd.DiskOperationGate;
import io.mirrorctl.nbd.FencedServer;
import io.mirrorctl.nbd.HostProgram;
import io.mirrorctl.nbd.NbdProtocolConstants;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.OtherHost;
import io.mirrorctl.nbd.RawClient;
import io.mirrorctl.nbd.RawClient.OptionReply;
import io.mirrorctl.nbd.client.NbdClientConfig;
import io.mirrorctl.nbd.client.NbdDevice;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.Random;
import java.util.concurrent.CompletableFuture;
import org.awaitility.Awaitility;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

/**
 * Tests that a disk server admits only one writer at a time, unless the writers are cluster nodes.
 */
@Timeout(TestTimeout.SECONDS)
class DiskWritersTest {
  private static final int BLOCK = 512;
  private static final int SIZE = 8 << 20;
  private static final Duration SHORT = Duration.ofMillis(50);

  @TempDir Path directory;
  private final SimDisk disk = new SimDisk("disk", SIZE);
  private FencedServer server;
  private DiskOperationGate hold;

  @BeforeEach
  void start() throws IOException {
    server = new FencedServer(directory, disk).start();
  }

  @AfterEach
  void stop() throws IOException {
    if (hold != null) {
      hold.release();
    }
    server.close();
  }

  private void restart() throws IOException {
    server.close();
    server.start();
  }

  /** Opens the disk as commands and standalone nodes do. */
  private NbdDevice open(String user) throws IOException {
    return open(NbdClientConfig.DEFAULT.withUser(user));
  }

  private NbdDevice open(NbdClientConfig config) throws IOException {
    return NbdDevice.connect(server.uri(), config, StallTolerantClock.env());
  }

  private static void write(NbdDevice device, int block, int value) throws IOException {
    byte[] data = new byte[BLOCK];
    Arrays.fill(data, (byte) value);
    device.write((long) block * BLOCK, ByteBuffer.wrap(data), WriteOption.NONE);
  }

  private byte onDisk(int block) {
    return disk.peek((long) block * BLOCK, 1)[0];
  }

  private void assertRefused(String user, String who) {
    assertThatExceptionOfType(DeviceException.class)
        .isThrownBy(() -> open(user).close())
        .withMessageContaining(who + " has the disk open for writing, from user ")
        .withMessageContaining("; stop that client first")
        .satisfies(e -> assertThat(e.failure()).isEqualTo(IoFailure.BUSY));
  }

  private void restartWithShortTimeout() throws IOException {
    server.close();
    server.withDrainTimeout(SHORT).start();
  }

  @Test
  void theSecondWriterIsRefusedWithTheOwnersNameAndReadersAreAdmitted() throws Exception {
    restartWithShortTimeout();
    try (NbdDevice one = open("one")) {
      write(one, 0, 1);
      assertRefused("two", "one");
      assertThatIOException()
          .isThrownBy(() -> server.using(node(1, 6)))
          .withMessageContaining("one has the disk open for writing");
      try (NbdDevice reader = open(NbdClientConfig.DEFAULT.withUser("r").withReadOnly(true))) {
        ByteBuffer into = ByteBuffer.allocate(BLOCK);
        reader.read(0, into);
        assertThat(into.get(0)).isEqualTo((byte) 1);
      }
      write(one, 1, 1);
    }
    awaitConnections(0);
    open("two").close();
    awaitConnections(0);
    server.using(node(1, 6)).close();
  }

  @Test
  void aRejectedNodeLeavesNoStateThatBlocksTheWriter() throws Exception {
    restartWithShortTimeout();
    try (NbdDevice one = open("one")) {
      try (RawClient node = server.identified(node(1, 6))) {
        OptionReply answer = FencedServer.fence(node, node(2, 5));
        assertThat(answer.type()).isEqualTo(NbdProtocolConstants.REP_ERR_POLICY);
        assertThat(answer.text()).contains("one has the disk open for writing");
        assertThat(node.go("disk").getLast().type()).isEqualTo(NbdProtocolConstants.REP_ERR_POLICY);
      }
      restart();
      write(one, 0, 1);
    }
    assertThat(server.state).doesNotExist();
    awaitConnections(0);
    open("one").close();
  }

  @Test
  void readersExcludeNoClient() throws Exception {
    restartWithShortTimeout();
    NbdClientConfig reading = NbdClientConfig.DEFAULT.withUser("r").withReadOnly(true);
    try (NbdDevice _ = open(reading);
        NbdDevice _ = open(reading);
        NbdDevice one = open("one")) {
      write(one, 0, 1);
    }
    awaitConnections(0);
    try (NbdDevice _ = open(reading);
        RawClient _ = server.using(node(1, 6))) {
      assertThatExceptionOfType(DeviceException.class)
          .isThrownBy(() -> open("one"))
          .withMessageContaining("node 1 (incarnation 6)");
    }
  }

  @Test
  void oneClientMayHaveSeveralConnections() throws Exception {
    restartWithShortTimeout();
    try (NbdDevice one = open(NbdClientConfig.DEFAULT.withUser("one").withConnections(4))) {
      awaitConnections(4);
      write(one, 0, 1);
      assertRefused("two", "one");
    }
    assertThat(onDisk(0)).isEqualTo((byte) 1);
  }

  private void awaitConnections(int count) throws InterruptedException {
    while (server.connections() != count) {
      Thread.sleep(1);
    }
  }

  @Test
  void twoOpeningsInOneProcessAreTwoWriters() throws Exception {
    restartWithShortTimeout();
    try (NbdDevice _ = open("one")) {
      assertRefused("one", "one");
    }
  }

  @Test
  void aNewWriterIsAdmittedOnceTheDeadWritersLastWriteHasCompleted() throws Exception {
    hold =
        DiskOperationGate.uninterruptible(
            disk, operation -> operation.kind() == SimOperation.Kind.WRITE);
    CompletableFuture<NbdDevice> coming;
    try (RawClient dying = claimed("one")) {
      dying.sendWrite(0, 1, 0, new byte[BLOCK]);
      hold.awaitHeld(1);
    }
    coming = CompletableFuture.supplyAsync(() -> unchecked(() -> open("two")));
    // This count includes the dead client's connection, whose write is still in flight.
    awaitConnections(2);
    assertThat(coming).isNotDone();
    hold.release();
    try (NbdDevice two = coming.get()) {
      write(two, 0, 2);
    }
    assertThat(onDisk(0)).isEqualTo((byte) 2);
  }

  private interface Opening<T> {
    T open() throws IOException;
  }

  private static <T> T unchecked(Opening<T> opening) {
    try {
      return opening.open();
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }

  private RawClient claimed(String name) throws IOException {
    RawClient client = server.greeted();
    assertThat(client.option(NbdProtocolConstants.OPT_CLAIM, claim(name, 1)).getLast().type())
        .isEqualTo(NbdProtocolConstants.REP_ACK);
    assertThat(client.go("disk").getLast().type()).isEqualTo(NbdProtocolConstants.REP_ACK);
    return client;
  }

  private static byte[] claim(String name, int writes) {
    return RawClient.bytes(out -> {
      out.writeLong(11);
      out.writeLong(name.hashCode());
      out.writeInt(writes);
      RawClient.string(out, name);
    });
  }

  @Test
  void theWriterReconnectsToAServerThatRestartsUnderLoad() throws Exception {
    try (NbdDevice one = open(NbdClientConfig.DEFAULT.withUser("one").withConnections(2))) {
      CompletableFuture<Void> load =
          CompletableFuture.runAsync(() -> {
            for (int i = 0; i < 2000; i++) {
              int block = i;
              unchecked(() -> {
                writeAndFlush(one, block % 100, block % 100);
                return null;
              });
            }
          });
      for (int i = 0; i < 3; i++) {
        restart();
      }
      load.get();
    }
    for (int i = 0; i < 100; i++) {
      assertThat(onDisk(i)).isEqualTo((byte) i);
    }
  }

  /**
   * Writes and flushes a block, and repeats the write if the server may have lost it, as the array
   * does.
   */
  private static void writeAndFlush(NbdDevice device, int block, int value) throws IOException {
    while (true) {
      try {
        write(device, block, value);
        device.flush();
        return;
      } catch (DeviceException e) {
        assertThat(e.failure()).isEqualTo(IoFailure.VOLATILE_LOSS);
        device.acknowledgeLoss();
      }
    }
  }

  @Test
  void aDiskThatNodesHaveUsedIsReservedForThem() throws Exception {
    server.using(node(1, 6)).close();
    assertThatExceptionOfType(DeviceException.class)
        .isThrownBy(() -> open("create"))
        .withMessageContaining("start its server with --allow-anonymous");
    open(NbdClientConfig.DEFAULT.withUser("r").withReadOnly(true)).close();
    server.close();
    server.allowingAnonymousWriters().start();
    open("create").close();
    try (RawClient _ = server.using(node(1, 6))) {
      assertThatExceptionOfType(DeviceException.class).isThrownBy(() -> open("create"));
    }
  }

  @Test
  void aWriterThatWasDisconnectedWhileAnotherWroteMayNotContinue() throws Exception {
    Path symlink = directory.resolve("way");
    Path socket = directory.resolve("socket");
    Files.createSymbolicLink(symlink, socket);
    NbdClientConfig config =
        NbdClientConfig.DEFAULT.withUser("one").withRetryLimit(Duration.ofMillis(300));
    NbdUri uri = NbdUri.parse("nbd+unix:///disk?socket=" + symlink);
    try (NbdDevice one = NbdDevice.connect(uri, config, StallTolerantClock.env())) {
      write(one, 0, 1);
      one.flush();
      Files.delete(symlink);
      restart();
      try (NbdDevice two = open("two")) {
        write(two, 0, 2);
      }
      Files.createSymbolicLink(symlink, socket);
      assertThatExceptionOfType(DeviceException.class).isThrownBy(() -> write(one, 0, 3));
      Awaitility.await()
          .until(() ->
              one.status()
                  .lastError()
                  .contains("two has written to the disk since one lost its connection"));
    }
    assertThat(onDisk(0)).isEqualTo((byte) 2);
    open("one").close();
  }

  @Test
  void invalidClaimsAreRefusedAndTheHandshakeContinues() throws Exception {
    byte[] good = claim("one", 1);
    byte[] longName = claim("x".repeat(NbdProtocolConstants.MAX_STRING + 1), 1);
    try (RawClient client = server.greeted()) {
      for (byte[] data :
          List.of(
              new byte[0],
              Arrays.copyOf(good, good.length - 1),
              Arrays.copyOf(good, good.length + 1),
              claim("one", 3),
              claim("one", -1),
              claim("a\0b", 1),
              longName)) {
        assertThat(client.option(NbdProtocolConstants.OPT_CLAIM, data).getLast().type())
            .isEqualTo(NbdProtocolConstants.REP_ERR_INVALID);
      }
      assertThat(client.option(NbdProtocolConstants.OPT_CLAIM, good).getLast().type())
          .isEqualTo(NbdProtocolConstants.REP_ACK);
      assertThat(client.option(NbdProtocolConstants.OPT_CLAIM, claim("two", 1)).getLast().type())
          .isEqualTo(NbdProtocolConstants.REP_ERR_INVALID);
      assertThat(FencedServer.identify(client, node(1, 6)).getLast().type())
          .isEqualTo(NbdProtocolConstants.REP_ERR_INVALID);
      assertThat(client.go("disk").getLast().type()).isEqualTo(NbdProtocolConstants.REP_ACK);
    }
  }

  // ---- clients that do not identify themselves: nodes of earlier releases, and other programs

  /**
   * Negotiates like a node of an earlier release, or like another program that uses more of the
   * protocol, and returns the export's flags.
   */
  private int flags(RawClient client, boolean foreign) throws IOException {
    if (foreign) {
      assertThat(client.option(NbdProtocolConstants.OPT_PEEK_EXPORT))
          .isEqualTo(NbdProtocolConstants.REP_ERR_UNSUP);
    }
    assertThat(client.option(NbdProtocolConstants.OPT_STRUCTURED_REPLY))
        .isEqualTo(NbdProtocolConstants.REP_ACK);
    client.meta(
        NbdProtocolConstants.OPT_SET_META_CONTEXT,
        "disk",
        NbdProtocolConstants.CONTEXT_BASE_ALLOCATION);
    List<OptionReply> replies = client.go("disk");
    assertThat(replies.getLast().type())
        .as(replies.getLast().text())
        .isEqualTo(NbdProtocolConstants.REP_ACK);
    return replies.stream()
        .map(OptionReply::buffer)
        .filter(b -> b.remaining() == 12 && b.getShort(0) == NbdProtocolConstants.INFO_EXPORT)
        .findFirst()
        .orElseThrow()
        .getShort(10);
  }

  @Test
  void onlyTheFirstAnonymousClientMayWrite() throws Exception {
    try (RawClient first = server.greeted();
        RawClient second = server.greeted()) {
      assertThat(
              flags(first, true)
                  & (NbdProtocolConstants.FLAG_READ_ONLY
                      | NbdProtocolConstants.FLAG_CAN_MULTI_CONN))
          .isZero();
      assertThat(flags(second, true) & NbdProtocolConstants.FLAG_READ_ONLY).isNotZero();
      second.sendWrite(0, 1, 0, new byte[BLOCK]);
      assertThat(second.error(1)).isEqualTo(NbdProtocolConstants.EPERM);
    }
  }

  @Test
  void aReconnectingClientMayWriteWhileItsOldConnectionIsOpen() throws Exception {
    hold =
        DiskOperationGate.uninterruptible(
            disk, operation -> operation.kind() == SimOperation.Kind.WRITE);
    try (RawClient old = server.greeted()) {
      assertThat(flags(old, false) & NbdProtocolConstants.FLAG_READ_ONLY).isZero();
      old.sendWrite(0, 1, 0, new byte[BLOCK]);
      hold.awaitHeld(1);
    }
    try (RawClient fresh = server.greeted()) {
      CompletableFuture<Integer> flags =
          CompletableFuture.supplyAsync(() -> unchecked(() -> flags(fresh, false)));
      awaitConnections(2);
      assertThat(flags).isNotDone();
      hold.release();
      assertThat(flags.get() & NbdProtocolConstants.FLAG_READ_ONLY).isZero();
    }
  }

  @Test
  void programsThatUseSeveralConnectionsCopyBothWays() throws Exception {
    byte[] data = new byte[SIZE];
    new Random(4).nextBytes(data);
    Path in = Files.write(directory.resolve("in"), data);
    Path out = directory.resolve("out");
    HostProgram.run("nbdcopy", "--connections=4", "--flush", in, server.uri());
    assertThat(disk.peek(0, SIZE)).isEqualTo(data);
    HostProgram.run("nbdcopy", "--connections=4", server.uri(), out);
    assertThat(Files.mismatch(in, out)).isEqualTo(-1);
    try (NbdDevice one = open("one")) {
      HostProgram.run("nbdcopy", "--connections=4", server.uri(), out);
      assertThat(Files.mismatch(in, out)).isEqualTo(-1);
      assertThat(HostProgram.runUnchecked("nbdcopy", in, server.uri()).status()).isNotZero();
      assertThat(
              HostProgram.runUnchecked("qemu-io", "-fraw", server.uri(), "-cwrite 0 4k").status())
          .isNotZero();
      HostProgram.run("qemu-io", "-r", "-fraw", server.uri(), "-cread 0 4k");
      write(one, 0, 5);
    }
    HostProgram.run("qemu-io", "-fraw", server.uri(), "-cwrite -P 6 0 4k");
    assertThat(onDisk(0)).isEqualTo((byte) 6);
  }

  // ---- hosts that die without closing their connections

  @Test
  void aWriterWhoseHostDiedIsNoticedSoonAndMayNotWriteWhenItIsBack() throws Exception {
    try (OtherHost host = OtherHost.start("qemu-io")) {
      server.close();
      server.alsoAt(host.localAddress()).start();
      Process remote =
          host.program("qemu-io", "-fraw", server.remoteUri().toString())
              .redirectErrorStream(true)
              .start();
      try (var stdout = remote.inputReader();
          var stdin = remote.outputWriter()) {
        stdin.write("write -P 1 0 512\n");
        stdin.flush();
        awaitLine(stdout, "wrote 512/512");
        host.unplug();
        try (NbdDevice two = open("two")) {
          write(two, 0, 3);
          host.plugIn();
          stdin.write("write -P 2 0 512\n");
          stdin.flush();
          awaitLine(stdout, "write failed");
        }
      } finally {
        remote.destroyForcibly().waitFor();
      }
      assertThat(onDisk(0)).isEqualTo((byte) 3);
    }
  }

  private static void awaitLine(BufferedReader stdout, String words) throws IOException {
    String line = stdout.readLine();
    while (line != null && !line.contains(words)) {
      line = stdout.readLine();
    }
    assertThat(line).contains(words);
  }
}
