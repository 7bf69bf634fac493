package io.mirrorctl.node.cluster;

import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.io.Closer;
import io.mirrorctl.cluster.ClusterArray;
import io.mirrorctl.cluster.ClusterNode;
import io.mirrorctl.cluster.PeerAddedDiskFinder;
import io.mirrorctl.cluster.WriteCoherenceMode;
import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.array.ArrayCreation;
import io.mirrorctl.core.array.ArrayOptions;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.StallTolerantClock;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimOperation;
import io.mirrorctl.dlm.member.Incarnation;
import io.mirrorctl.dlm.member.Membership;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.nbd.DiskOperationGate;
import io.mirrorctl.nbd.FencedServer;
import io.mirrorctl.nbd.client.NbdClientConfig;
import io.mirrorctl.nbd.client.NbdDevice;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.api.io.TempDir;

/** Tests the rejoin of a node whose disk servers never complete one of its writes. */
@ExtendWith(SuppressLogging.class)
@Timeout(TestTimeout.SECONDS)
@Tag("slow")
class RejoinWithOldWritesTest {
  /** The length of the client's write, which no metadata write has. */
  private static final int LENGTH = 7 * 512;

  private static final Duration DAY = Duration.ofDays(1);

  @TempDir Path directory;

  private final Env env = StallTolerantClock.env();
  private final Closer closer = Closer.create();
  private final List<SimDisk> disks =
      List.of(new SimDisk("a", 24 << 20), new SimDisk("b", 24 << 20));

  @AfterEach
  void stop() throws IOException {
    closer.close();
  }

  @Test
  void theWriteFailsOnceTheNodeHasJoinedAgain() throws Exception {
    EmbeddedZooKeeper zooKeeper =
        EmbeddedZooKeeper.start(EmbeddedZooKeeper.Options.in(directory.resolve("zookeeper")));
    closer.register(zooKeeper::close);
    ClusterNode survivor = join("n2", zooKeeper).node();
    ClusterMembership victim = join("n1", zooKeeper);
    Incarnation old = victim.node().self();
    ClusterArray array = assemble(victim.node());
    List<DiskOperationGate> holds = disks.stream().map(this::holdWrites).toList();
    CompletableFuture<List<Incarnation>> membersAtTheError =
        CompletableFuture.supplyAsync(
            () ->
                writeFails(array.device())
                    ? List.copyOf(survivor.membership().clusterInfo().join().active())
                    : List.of(),
            env.io());
    for (DiskOperationGate hold : holds) {
      hold.awaitHeld(1);
    }
    var rejoined = new CompletableFuture<ClusterNode>();
    victim.startAutoRejoin(
        List.of(
            new ClusterMembership.MembershipListener() {
              @Override
              public void onHalted(String reason) {
                var _ = membersAtTheError.join();
              }

              @Override
              public void onRejoined(ClusterNode node) {
                rejoined.complete(node);
              }
            }));

    var _ = survivor.membership().eject(old, Membership.Vouch.NO, "a test");

    Incarnation next = rejoined.get().self();
    assertThat(membersAtTheError.get()).contains(next).doesNotContain(old);
  }

  private ClusterMembership join(String name, EmbeddedZooKeeper zooKeeper) throws IOException {
    var config = ClusterConfig.of("c", name, zooKeeper.connectString());
    ClusterMembership membership =
        ClusterMembership.join(
            config,
            ClusterMembership.newSelf(config),
            EnsembleConnector.NETWORK,
            env,
            _ -> {},
            () -> false);
    closer.register(membership::kill);
    return membership;
  }

  private ClusterArray assemble(ClusterNode node) throws IOException {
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
    NbdClientConfig config =
        NbdClientConfig.DEFAULT
            .withNode(FencedServer.node(node.self().node(), node.self().number()))
            .withTimeouts(DAY, DAY)
            .withRetryLimit(DAY);
    List<NbdDevice> members = new ArrayList<>();
    for (SimDisk disk : disks) {
      Path own = Files.createDirectory(directory.resolve(disk.name()));
      FencedServer server = closer.register(new FencedServer(own, disk).start());
      members.add(closer.register(NbdDevice.connect(server.uri(), config, env)));
    }
    return node.assemble(
        "shared",
        members,
        ArrayOptions.DEFAULT,
        WriteCoherenceMode.CLIENTS,
        _ -> new PeerAddedDiskFinder.NotFound());
  }

  private DiskOperationGate holdWrites(SimDisk disk) {
    DiskOperationGate hold =
        DiskOperationGate.uninterruptible(
            disk, one -> one.kind() == SimOperation.Kind.WRITE && one.length() == LENGTH);
    closer.register(hold::release);
    return hold;
  }

  private static boolean writeFails(BlockDevice device) {
    try {
      device.write(0, ByteBuffer.allocate(LENGTH), WriteOption.NONE);
      return false;
    } catch (IOException e) {
      return true;
    }
  }
}
