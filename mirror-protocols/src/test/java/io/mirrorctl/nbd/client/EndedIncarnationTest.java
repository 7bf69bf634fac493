package io.mirrorctl.nbd.client;

import static io.mirrorctl.nbd.FencedServer.node;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatExceptionOfType;
import static org.awaitility.Awaitility.await;

import com.google.common.io.Closer;
import io.mirrorctl.cluster.ClusterArray;
import io.mirrorctl.cluster.ClusterNode;
import io.mirrorctl.cluster.LateWriteRegistry;
import io.mirrorctl.cluster.PathPolicy;
import io.mirrorctl.cluster.PeerAddedDiskFinder;
import io.mirrorctl.cluster.WriteCoherenceMode;
import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.array.ArrayCreation;
import io.mirrorctl.core.array.ArrayOptions;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.StallTolerantClock;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimOperation;
import io.mirrorctl.dlm.member.MemberSettings;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.dlm.zookeeper.ZooKeeperOptions;
import io.mirrorctl.dlm.zookeeper.ZooKeeperStore;
import io.mirrorctl.nbd.DiskOperationGate;
import io.mirrorctl.nbd.FencedServer;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.NodeIdentity;
import io.mirrorctl.nbd.client.NbdStatus.Connection;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.api.io.TempDir;

/**
 * Tests the disk requests of an incarnation that has halted or is fenced. The timeouts are so long
 * that they never end a request.
 */
@ExtendWith(SuppressLogging.class)
@Timeout(TestTimeout.SECONDS)
class EndedIncarnationTest {
  private static final int LENGTH = 7 * 512;
  private static final Duration DAY = Duration.ofDays(1);

  @TempDir Path directory;

  private final Env env = StallTolerantClock.env();
  private final Closer closer = Closer.create();
  private final SimDisk disk = new SimDisk("a", 24 << 20);
  private final LateWriteRegistry lateWrites = new LateWriteRegistry();

  @AfterEach
  void stop() throws IOException {
    closer.close();
  }

  private FencedServer serve(SimDisk served) throws IOException {
    Path own = Files.createDirectory(directory.resolve(served.name()));
    return closer.register(new FencedServer(own, served).start());
  }

  private NbdDevice connect(NbdUri uri, NodeIdentity self) throws IOException {
    NbdClientConfig config =
        NbdClientConfig.DEFAULT.withNode(self).withTimeouts(DAY, DAY).withRetryLimit(DAY);
    return closer.register(NbdDevice.connect(uri, config, env));
  }

  private static void write(BlockDevice to, int value) throws IOException {
    to.write(0, ByteBuffer.allocate(LENGTH).put(0, (byte) value), WriteOption.NONE);
  }

  /** Starts a write. The future holds the kind of its failure, or is empty after a success. */
  private CompletableFuture<Optional<IoFailure>> startWrite(BlockDevice to, int value) {
    return CompletableFuture.supplyAsync(
        () -> {
          try {
            write(to, value);
            return Optional.empty();
          } catch (IOException e) {
            return Optional.of(DeviceException.kindOf(e));
          }
        },
        env.io());
  }

  @Test
  void aFencedNodeDoesNotRetry() throws Exception {
    FencedServer server = serve(disk);
    NbdDevice victim = connect(server.uri(), node(2, 7));
    var _ = connect(server.uri(), node(1, 6)).fence(Map.of(2, 7L));

    await().until(() -> !victim.isConnected());
    CompletableFuture<Optional<IoFailure>> written = startWrite(victim, 1);
    await().until(() -> victim.status().lastError().contains("fenced"));

    assertThat(victim.status().connection()).as("the connection").isEqualTo(Connection.CLOSED);
    assertThat(written.get()).contains(IoFailure.GONE);
  }

  @Test
  void aRefusalDoesNotFailAWriteThatTheDiskIsExecuting() throws Exception {
    FencedServer server = serve(disk);
    NbdDevice victim = connect(server.uri(), node(2, 7));
    NbdDevice survivor = connect(server.uri(), node(1, 6));
    DiskOperationGate hold = holdWrites(disk);
    CompletableFuture<Optional<IoFailure>> written = startWrite(victim, 1);
    hold.awaitHeld(1);

    survivor.fenceBeforeNextRequest(Map.of(2, 7L));
    await().until(() -> victim.status().lastError().contains("fenced"));

    assertThat(victim.status().connection())
        .as("the connection")
        .isEqualTo(Connection.RECONNECTING);
    assertThat(written).isNotDone();
    victim.onIncarnationFenced();
    assertThat(written.get()).contains(IoFailure.CLOSED);
  }

  /** Holds the writes of {@link #write}, which no metadata write resembles in length. */
  private DiskOperationGate holdWrites(SimDisk slow) {
    DiskOperationGate hold =
        DiskOperationGate.uninterruptible(
            slow, one -> one.kind() == SimOperation.Kind.WRITE && one.length() == LENGTH);
    closer.register(hold::release);
    return hold;
  }

  private record Assembled(
      ClusterNode node, ClusterArray array, List<FencedServer> servers, List<NbdDevice> members) {}

  private Assembled assemble() throws Exception {
    List<SimDisk> disks = List.of(disk, new SimDisk("b", disk.sizeBytes()));
    ArrayCreation.plan(
            new ArrayCreation.Request(
                "any:shared",
                disks,
                List.of(),
                List.of(),
                BitmapKind.CLUSTERED,
                2,
                "c",
                64 << 10,
                0,
                true,
                false,
                false),
            env)
        .write();
    FencedServer first = serve(disks.get(0));
    FencedServer second = serve(disks.get(1));
    ClusterNode node = join();
    NodeIdentity self = node(1, node.self().number());
    List<NbdDevice> members = List.of(connect(first.uri(), self), connect(second.uri(), self));
    ClusterArray array =
        node.assemble(
            "shared",
            members,
            ArrayOptions.DEFAULT,
            WriteCoherenceMode.CLIENTS,
            _ -> new PeerAddedDiskFinder.NotFound());
    return new Assembled(node, array, List.of(first, second), members);
  }

  @Tag("slow")
  @Test
  void aHaltedNodeWaitsForAWriteOnASlowServer() throws Exception {
    Assembled cluster = assemble();
    DiskOperationGate hold = holdWrites(disk);
    CompletableFuture<Optional<IoFailure>> written = startWrite(cluster.array().device(), 1);
    hold.awaitHeld(1);

    cluster.node().close();

    assertThat(cluster.members().getFirst().isConnected())
        .as("the slow server is awaited")
        .isTrue();
    assertThat(written).isNotDone();
    assertThat(cluster.node().whenQuiescent()).isNotDone();
    hold.release();
    assertThat(written.get()).isPresent();
    cluster.node().whenQuiescent().get();
  }

  @Test
  void aWriteToADiskServerNeedsNoRepair() throws Exception {
    Assembled cluster = assemble();
    UUID array = cluster.array().array().status().uuid();
    DiskOperationGate hold = holdWrites(disk);
    CompletableFuture<Optional<IoFailure>> written = startWrite(cluster.array().device(), 1);
    hold.awaitHeld(1);

    cluster.node().close();
    hold.release();

    assertThat(written.get()).isPresent();
    cluster.node().whenQuiescent().get();
    assertThat(lateWrites.rangesOf(array)).as("the late writes").isEmpty();
  }

  @Test
  void onlyAServerThatFencesExcludesLateWrites() throws Exception {
    FakeServer other = closer.register(new FakeServer(directory, new SimDisk("b", 1 << 20)));

    assertThat(connect(other.uri(), node(1, 6)).excludesLateWrites()).as("unfenced").isFalse();
    assertThat(connect(serve(disk).uri(), node(1, 6)).excludesLateWrites()).isTrue();
  }

  @Test
  void writesAreInDoubtWhileAMemberInUseIsDisconnected() throws Exception {
    Assembled cluster = assemble();
    assertThat(cluster.array().hasWritesInDoubt()).isFalse();

    for (FencedServer server : cluster.servers()) {
      server.close();
    }

    await().until(cluster.array()::hasWritesInDoubt);
    cluster.node().close();
    cluster.node().onSuperseded();
  }

  @Test
  void aSupersededNodeDoesNotWaitForUnreachableServers() throws Exception {
    Assembled cluster = assemble();
    ClusterNode node = cluster.node();
    List<NbdDevice> members = cluster.members();
    for (FencedServer server : cluster.servers()) {
      server.close();
    }
    await().until(() -> members.stream().noneMatch(NbdDevice::isConnected));
    CompletableFuture<Optional<IoFailure>> written = startWrite(cluster.array().device(), 1);
    await().until(() -> isWaitingForADisk(cluster.array()));

    node.close();
    node.onSuperseded();

    assertThat(members)
        .as("the connections")
        .allMatch(member -> member.status().connection() == Connection.CLOSED);
    assertThat(written.get()).isPresent();
    node.whenQuiescent().get();
  }

  private static boolean isWaitingForADisk(ClusterArray array) {
    return array.array().control().isUnresponsive(0);
  }

  private ClusterNode join() throws Exception {
    EmbeddedZooKeeper zooKeeper =
        EmbeddedZooKeeper.start(EmbeddedZooKeeper.Options.in(directory.resolve("zookeeper")));
    closer.register(zooKeeper::close);
    var options = ZooKeeperOptions.of(zooKeeper.connectString(), "/cluster");
    ClusterNode node =
        ClusterNode.join(
            new ClusterNode.NodeContext("c", "n1", lateWrites),
            MemberSettings.of(1),
            loop ->
                timeout ->
                    ZooKeeperStore.connect(options.withSessionTimeout(timeout), loop)
                        .<Store>thenApply(store -> store),
            ClusterNode.FailurePolicy.NONE,
            PathPolicy.LEAVE,
            env,
            new ClusterNode.Listener() {});
    closer.register(node::close);
    return node;
  }

  @Test
  void anOldWriteOnADiskServerIsNotAwaitedAndCannotOvertakeANewerOne() throws Exception {
    FencedServer server = serve(disk);
    NbdDevice old = connect(server.uri(), node(1, 6));
    DiskOperationGate hold = holdWrites(disk);
    CompletableFuture<Optional<IoFailure>> written = startWrite(old, 1);
    hold.awaitHeld(1);

    old.onIncarnationFenced();

    assertThat(written.get()).contains(IoFailure.CLOSED);
    env.io().execute(hold::release);
    write(connect(server.uri(), node(1, 7)), 2);
    server.close();
    assertThat(disk.peek(0, 1)).containsExactly(2);
  }

  @Test
  void anOldWriteOnAServerThatCannotFenceIsAwaited() throws Exception {
    FakeServer server = closer.register(new FakeServer(directory, disk));
    NbdDevice old = connect(server.uri(), node(1, 6));
    var arrived = new CountDownLatch(1);
    var released = new CountDownLatch(1);
    closer.register(released::countDown);
    server.script =
        (_, _) -> {
          arrived.countDown();
          released.await();
          return false;
        };
    CompletableFuture<Optional<IoFailure>> written = startWrite(old, 1);
    arrived.await();

    old.onIncarnationFenced();

    assertThatExceptionOfType(DeviceException.class)
        .isThrownBy(() -> write(old, 2))
        .matches(e -> e.failure() == IoFailure.CLOSED);
    // An abort takes effect on another thread, so an immediate reply could overtake and hide it.
    assertThat(Await.completesWithin(written, Duration.ofSeconds(2)))
        .as("the failure of the old write")
        .isFalse();
    released.countDown();
    assertThat(written.get()).as("the failure of the old write").isEmpty();
  }
}
