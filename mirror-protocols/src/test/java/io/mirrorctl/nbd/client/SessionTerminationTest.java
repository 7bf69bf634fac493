package io.mirrorctl.nbd.client;

import static io.mirrorctl.nbd.FencedServer.node;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import com.google.common.io.Closer;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.DiskServerSessionRecovery;
import io.mirrorctl.core.block.LostSession;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.StallTolerantClock;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimOperation;
import io.mirrorctl.nbd.DiskOperationGate;
import io.mirrorctl.nbd.FencedServer;
import io.mirrorctl.nbd.NbdProtocolConstants;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.NodeIdentity;
import io.mirrorctl.nbd.OtherHost;
import io.mirrorctl.nbd.RawClient;
import io.mirrorctl.nbd.SessionId;
import io.mirrorctl.net.Endpoint;
import java.io.IOException;
import java.net.StandardProtocolFamily;
import java.net.UnixDomainSocketAddress;
import java.nio.ByteBuffer;
import java.nio.channels.ServerSocketChannel;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Arrays;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

/**
 * Tests that a node can make a disk server cut the session that another node has lost (invariant
 * P4).
 */
@Timeout(TestTimeout.SECONDS)
class SessionTerminationTest {
  private static final int BLOCK = 512;
  private static final UUID DEVICE = new UUID(7, 8);

  @TempDir Path directory;
  private final SimDisk disk = new SimDisk("disk", 8 << 20);
  private FencedServer server;
  private DiskOperationGate hold;

  @AfterEach
  void stop() throws IOException {
    if (hold != null) {
      hold.release();
    }
    if (server != null) {
      server.close();
    }
  }

  private static byte[] block(int value) {
    byte[] data = new byte[BLOCK];
    Arrays.fill(data, (byte) value);
    return data;
  }

  private void holdWrites() {
    hold =
        DiskOperationGate.uninterruptible(
            disk, operation -> operation.kind() == SimOperation.Kind.WRITE);
  }

  private static NbdDevice connect(NbdUri uri, int node) throws IOException {
    NbdClientConfig config =
        NbdClientConfig.DEFAULT.withNode(node(node, 6)).withRetryLimit(Duration.ofDays(1));
    return NbdDevice.connect(uri, config, StallTolerantClock.env());
  }

  private static DiskServerSessionRecovery sessions(NbdDevice device) {
    return device.sessionRecovery().orElseThrow();
  }

  private static LostSession awaitLost(NbdDevice device) {
    return await().until(sessions(device)::lostSession, Optional::isPresent).orElseThrow();
  }

  /** A slow machine may need more than one attempt. */
  private static void cut(NbdDevice through, LostSession lost) {
    await().ignoreExceptions().untilAsserted(() -> sessions(through).terminate(lost));
  }

  private static Future<Void> write(NbdDevice to, int value) {
    var write =
        new FutureTask<Void>(() -> {
          to.write(0, ByteBuffer.wrap(block(value)), WriteOption.NONE);
          return null;
        });
    Env.system().io().execute(write);
    return write;
  }

  private RawClient using(SessionId session) throws IOException {
    RawClient client = server.identified(node(1, 6));
    assertThat(client.option(NbdProtocolConstants.OPT_SESSION, session.toBytes()).getLast().type())
        .isEqualTo(NbdProtocolConstants.REP_ACK);
    assertThat(client.go("disk").getLast().type()).isEqualTo(NbdProtocolConstants.REP_ACK);
    return client;
  }

  private static int cut(RawClient asker, long number) throws IOException {
    return asker
        .option(NbdProtocolConstants.OPT_CUT, new SessionId(DEVICE, number).toBytes())
        .getLast()
        .type();
  }

  private static void assertServed(RawClient client) throws IOException {
    client.sendWrite(0, 1, 0, block(3));
    assertThat(client.error(1)).isZero();
  }

  @Test
  void aTerminationIsConfirmedOnlyWhenNoRequestOfTheSessionCanReachTheDisk() throws Exception {
    server = new FencedServer(directory, disk).withDrainTimeout(Duration.ofMillis(50)).start();
    holdWrites();
    try (RawClient lost = using(new SessionId(DEVICE, 1));
        NbdDevice other = connect(server.uri(), 2)) {
      for (int i = 0; i < 200; i++) { // These are more writes than the server starts concurrently.
        lost.sendWrite(0, i, 0, block(1));
      }
      hold.awaitHeld(1);
      var session = new LostSession(FencedServer.STORAGE, DEVICE, 2);

      assertThatThrownBy(() -> sessions(other).terminate(session)).isInstanceOf(IOException.class);
      hold.release();
      cut(other, session);

      write(other, 2).get();
      lost.receiveAll(); // The server has closed the connection.
    }
    server.close();
    assertThat(disk.peek(0, BLOCK)).isEqualTo(block(2));
  }

  @Test
  void aTerminationAffectsNeitherLaterSessionsNorOtherDevices() throws Exception {
    server = new FencedServer(directory, disk).start();
    try (RawClient later = using(new SessionId(DEVICE, 3));
        RawClient another = using(new SessionId(new UUID(7, 9), 1));
        RawClient asker = server.identified(node(2, 6))) {
      assertThat(cut(asker, 2)).isEqualTo(NbdProtocolConstants.REP_ACK);
      assertServed(later);
      assertServed(another);
    }
  }

  @Test
  void onlyANodeOfTheSameClusterCanTerminateASession() throws Exception {
    server = new FencedServer(directory, disk).start();
    try (RawClient user = using(new SessionId(DEVICE, 1));
        RawClient unknown = server.greeted();
        RawClient foreign = server.identified(new NodeIdentity(FencedServer.OTHER_CLUSTER, 2, 6))) {
      assertThat(cut(unknown, 1)).isEqualTo(NbdProtocolConstants.REP_ERR_INVALID);
      assertThat(cut(foreign, 1)).isEqualTo(NbdProtocolConstants.REP_ERR_POLICY);
      assertServed(user);
    }
  }

  /** The other server has no such session, and would confirm the cut. */
  @Test
  void anotherServerIsNotAsked() throws Exception {
    server = new FencedServer(directory, disk).start();
    try (NbdDevice other = connect(server.uri(), 2)) {
      assertThatThrownBy(
              () -> sessions(other).terminate(new LostSession(new UUID(9, 9), DEVICE, 1)))
          .hasMessageContaining("a different server");
    }
  }

  @Test
  void requestsThatALaterSessionMayHaveSentAreNotAbandoned() throws Exception {
    server = new FencedServer(directory, disk).start();
    try (NbdDevice device = connect(server.uri(), 1)) {
      assertThat(sessions(device).lostSession()).isEmpty();
      server.close();
      LostSession first = awaitLost(device);
      server.start();
      write(device, 1).get();
      assertThat(sessions(device).abandon(first)).isFalse();
      server.close();
      assertThat(awaitLost(device)).isNotEqualTo(first);
      Future<Void> waiting = write(device, 2);

      assertThat(sessions(device).abandon(first)).isFalse();

      server.start();
      waiting.get();
    }
  }

  @Test
  void nothingIsAbandonedWhileTheServerAnswers() throws Exception {
    server = new FencedServer(directory, disk).start();
    try (NbdDevice device = connect(server.uri(), 1)) {
      device.setConnectionCheck(_ -> {
        throw new IOException("not yet");
      });
      server.close();
      LostSession lost = awaitLost(device);
      server.start();

      assertThat(sessions(device).abandon(lost)).isFalse();

      device.setConnectionCheck(_ -> {});
      write(device, 1).get();
    }
  }

  /** A server that has just started may be slow, especially with TLS. */
  @Test
  void nothingIsAbandonedOnceTheServerHasGreeted() throws Exception {
    server = new FencedServer(directory, disk).start();
    try (NbdDevice device = connect(server.uri(), 1);
        var slow = ServerSocketChannel.open(StandardProtocolFamily.UNIX)) {
      server.close();
      LostSession lost = awaitLost(device);
      slow.bind(UnixDomainSocketAddress.of(((Endpoint.Unix) server.uri().address()).path()));
      Env.system().io().execute(() -> onlyGreet(slow));

      assertThat(sessions(device).abandon(lost)).isFalse();
    }
  }

  private static void onlyGreet(ServerSocketChannel listener) {
    ByteBuffer greeting =
        ByteBuffer.allocate(18)
            .putLong(NbdProtocolConstants.INIT_MAGIC)
            .putLong(NbdProtocolConstants.OPTION_MAGIC)
            .putShort((short) NbdProtocolConstants.FLAG_FIXED_NEWSTYLE);
    try (var clients = Closer.create()) {
      while (listener.isOpen()) {
        clients.register(listener.accept()).write(greeting.rewind());
      }
    } catch (IOException _) {
      // The test has finished.
    }
  }

  /**
   * Java caches for 10 s that a container's name did not resolve while the container was
   * restarting.
   */
  @Test
  void nothingIsAbandonedWhileTheNameOfTheServerIsUnknown() throws Exception {
    server = new FencedServer(directory, disk).start();
    NbdClientConfig config = NbdClientConfig.DEFAULT.withNode(node(1, 6));
    var known = ClientSession.Setup.of(server.uri(), config, StallTolerantClock.env());
    var link = ReconnectingServerLink.open(known);
    try {
      server.close();
      LostSession lost = await().until(link::lostSession, Optional::isPresent).orElseThrow();
      var unknown = new Endpoint.Tcp("[unknown without a look-up", 1);
      var uri = new NbdUri(false, unknown, "disk", Optional.empty());
      var setup = ClientSession.Setup.of(uri, config, StallTolerantClock.env());

      assertThat(new DiskServerAdminClient(link, setup, node(1, 6)).abandon(lost)).isFalse();

      assertThat(new DiskServerAdminClient(link, known, node(1, 6)).abandon(lost)).isTrue();
    } finally {
      link.close(0);
    }
  }

  /** The server never learns that the first node has abandoned its connection. */
  @Test
  void anAbandonedWriteIsNotSentAgainWhenThePathIsRestored() throws Exception {
    try (OtherHost host = OtherHost.start()) {
      server = new FencedServer(directory, disk).alsoAt(host.remoteAddress());
      NbdUri cable = host.call(server::start).remoteUri();
      try (NbdDevice device = connect(cable, 1);
          NbdDevice other = connect(server.uri(), 2)) {
        host.unplug();
        Future<Void> old = write(device, 1);
        LostSession lost = awaitLost(device);

        cut(other, lost);
        await().until(() -> server.connections() == 1);
        assertThat(old).isNotDone();
        assertThat(sessions(device).abandon(lost)).isTrue();

        assertThatThrownBy(old::get).hasMessageContaining("another node can");
        write(other, 2).get();
        host.plugIn();
        assertThatThrownBy(write(device, 3)::get).hasMessageContaining("another node can");
      }
    }
    assertThat(disk.peek(0, BLOCK)).isEqualTo(block(2));
  }
}
