package io.mirrorctl.node.daemon.sharing;

import static io.mirrorctl.node.daemon.sharing.SharedNodesTest.CONFIG;
import static io.mirrorctl.node.daemon.sharing.SharedNodesTest.H1;
import static io.mirrorctl.node.daemon.sharing.SharedNodesTest.H2;
import static io.mirrorctl.node.daemon.sharing.SharedNodesTest.SHARED;
import static io.mirrorctl.node.daemon.sharing.SharedNodesTest.awaitRevoked;
import static io.mirrorctl.node.daemon.sharing.SharedNodesTest.block;
import static io.mirrorctl.node.daemon.sharing.SharedNodesTest.eventually;
import static io.mirrorctl.node.daemon.sharing.SharedNodesTest.read;
import static io.mirrorctl.node.daemon.sharing.SharedNodesTest.revoke;
import static io.mirrorctl.node.daemon.sharing.SharedNodesTest.share;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import com.google.common.base.Ticker;
import com.google.common.io.Closer;
import com.google.common.util.concurrent.Uninterruptibles;
import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.ClientLivenessCheck;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.ForwardingDevice;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.Transfer;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.dlm.lock.Lockspace;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.SharedAttachLock.Revocation;
import io.mirrorctl.nbd.client.NbdDevice;
import io.mirrorctl.nbd.client.NonBlockingNbdConnection;
import io.mirrorctl.nbd.client.SharingClient;
import io.mirrorctl.nbd.server.ExportWriteAccessLock;
import io.mirrorctl.nbd.server.NbdExports;
import io.mirrorctl.nbd.server.NbdServer;
import io.mirrorctl.nbd.server.NbdServerConfig;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.node.daemon.arrays.ArrayUser;
import io.mirrorctl.node.daemon.arrays.ClusterWideAttachmentLock;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.atomic.AtomicLong;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/**
 * Tests a write that waits inside a node, with real NBD servers, locks and ZooKeeper. Both servers
 * export one device, which holds the first write until the test releases it.
 */
class HeldWritesTest {
  @TempDir Path directory;
  private final Closer closer = Closer.create();
  private final CountDownLatch arrived = new CountDownLatch(1);
  private final CountDownLatch released = new CountDownLatch(1);
  private final CountDownLatch finished = new CountDownLatch(1);
  private final AtomicLong skippedNanos = new AtomicLong();
  private final NbdExports exportsOfA = new NbdExports();
  private volatile boolean checksLiveness;
  private EmbeddedZooKeeper zookeeper;
  private NbdUri a;
  private NbdUri b;

  private final ForwardingDevice disk =
      new ForwardingDevice(new SimDisk("disk", 1 << 20)) {
        @Override
        public boolean start(Batch batch, long offset, ByteBuffer buffer, Transfer transfer) {
          return false;
        }

        @Override
        public void write(long offset, ByteBuffer from, Set<WriteOption> options)
            throws IOException {
          arrived.countDown();
          try {
            Uninterruptibles.awaitUninterruptibly(released);
            if (checksLiveness) {
              ClientLivenessCheck.check();
            }
            writeUninterruptibly(offset, from, options);
          } finally {
            finished.countDown();
          }
        }

        // An eviction can interrupt this thread at any time, which must not be what stops a write.
        private void writeUninterruptibly(long offset, ByteBuffer from, Set<WriteOption> options)
            throws IOException {
          try {
            super.write(offset, from, options);
          } catch (InterruptedIOException e) {
            Thread.interrupted();
            writeUninterruptibly(offset, from, options);
          }
        }
      };

  @BeforeEach
  void start() throws Exception {
    zookeeper = EmbeddedZooKeeper.start(EmbeddedZooKeeper.Options.in(directory));
    closer.register(zookeeper::close);
    a = startNode(1, exportsOfA);
    b = startNode(2, new NbdExports());
  }

  @AfterEach
  void stop() throws IOException {
    released.countDown();
    closer.close();
  }

  private NbdUri startNode(int number, NbdExports exports) throws IOException {
    var user = new ArrayUser(zookeeper, number);
    closer.register(user::close);
    Lockspace.Node node = user.node();
    Env real = node.env();
    Ticker ticker =
        new Ticker() {
          @Override
          public long read() {
            return real.ticker().read() + skippedNanos.get();
          }
        };
    var env = new Env(ticker, real.wallClock(), real.random(), real.io(), real.timer());
    var lock =
        new ClusterWideAttachmentLock(
            user.lockspace(), () -> CompletableFuture.completedFuture(Optional.empty()), env);
    var sharing =
        SharedAttachments.start(
            new SharedAttachments.Array(
                "vol",
                new UUID(7, 7),
                new Lockspace.Node(node.store(), node.loop(), env, node.standing()),
                user.lockspace(),
                () -> false),
            lock);
    closer.register(sharing::close);
    exports.add(
        "vol",
        disk,
        "",
        false,
        lock,
        Optional.of(sharing),
        ExportWriteAccessLock.ALLOW_ALL,
        () -> false);
    exports.add("plain", disk, "");
    Path socket = Files.createTempDirectory(directory, "").resolve("nbd");
    var config = NbdServerConfig.on(new Endpoint.Unix(socket));
    NbdServer server = closer.register(NbdServer.start(config, exports, real));
    return new NbdUri(false, server.addresses().getFirst(), "vol", Optional.empty());
  }

  private NonBlockingNbdConnection holdWrite() throws Exception {
    eventually(() -> share(a, H1, false)).close();
    NonBlockingNbdConnection connection =
        eventually(() ->
            NonBlockingNbdConnection.reattach(a, List.of(), CONFIG, H1, SHARED, Env.system()));
    connection.write(0, block(1), true, _ -> {});
    assertThat(connection.send()).isTrue();
    arrived.await();
    return closer.register(connection);
  }

  @Test
  void aRevocationWaitsForAWriteAtTheDisk() throws Exception {
    var _ = holdWrite();
    var local =
        CompletableFuture.supplyAsync(() -> eventually(() -> revoke(a, "h1")), Env.system().io());
    assertThat(eventually(() -> revoke(b, "h1"))).isEqualTo(Revocation.PENDING);
    assertThat(local.get()).isEqualTo(Revocation.PENDING);
    released.countDown();
    awaitRevoked(b, "h1");
    assertThat(finished.getCount()).isZero();
  }

  @Test
  void noNodeAdmitsAClientWhoseWriteIsStillInFlight() throws Exception {
    holdWrite().close();
    var config = CONFIG.withTimeouts(Duration.ofSeconds(1), CONFIG.requestTimeout());
    for (NbdUri node : List.of(a, b)) {
      assertThatThrownBy(
              () -> NbdDevice.attach(node, config, H1, SHARED, true, Env.system()).close())
          .isInstanceOf(DeviceException.class);
    }
    released.countDown();
    try (NbdDevice again = eventually(() -> share(b, H1, true))) {
      assertThat(read(again)).isEqualTo(1);
    }
  }

  @Test
  void aWriteIsDroppedIfItsClientFallsSilentWhileItWaits() throws Exception {
    checksLiveness = true;
    var _ = holdWrite();
    skippedNanos.set(SHARED.orElseThrow().ioTimeout().toNanos());
    released.countDown();
    finished.await();
    try (NbdDevice other = eventually(() -> share(b, H2, false))) {
      assertThat(read(other)).as("the block after the late write").isZero();
    }
  }

  @Test
  void aLunAndAnUnclusteredArrayCannotBeShared() throws Exception {
    var plain = new NbdUri(false, a.address(), "plain", Optional.empty());
    assertThatThrownBy(() -> SharingClient.terms(plain, CONFIG, Env.system()))
        .isInstanceOfSatisfying(
            DeviceException.class, e -> assertThat(e.failure()).isEqualTo(IoFailure.NOT_SUPPORTED));
    assertThatThrownBy(() -> share(plain, H1, false)).isInstanceOf(DeviceException.class);

    assertThat(exportsOfA.allowWrites("vol", false)).isEmpty();
    assertThatThrownBy(() -> share(a, H1, false)).isInstanceOf(DeviceException.class);
    assertThat(exportsOfA.attachedBy("vol")).isEmpty();

    assertThat(exportsOfA.allowWrites("vol", true)).isEmpty();
    try (NbdDevice _ = eventually(() -> share(a, H1, false))) {
      assertThat(exportsOfA.allowWrites("vol", false)).hasSize(1);
      assertThat(exportsOfA.attachedBy("vol")).hasValue("h1");
    }
  }
}
