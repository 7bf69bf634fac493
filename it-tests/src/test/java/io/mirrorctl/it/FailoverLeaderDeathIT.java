package io.mirrorctl.it;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import com.google.common.io.Closer;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.array.NewArray;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.Loop;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.dlm.zookeeper.ZooKeeperEnsemble;
import io.mirrorctl.nbd.ExclusiveClientAttachLock.Client;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.client.FailoverClient;
import io.mirrorctl.nbd.client.NbdClientConfig;
import io.mirrorctl.nbd.failover.FailoverHost;
import io.mirrorctl.nbd.failover.FailoverLease.Checkpoint;
import io.mirrorctl.nbd.failover.FailoverLeases;
import io.mirrorctl.nbd.failover.FailoverRequest.Enrollment;
import io.mirrorctl.nbd.failover.FailoverSettings;
import io.mirrorctl.node.MirrorNode;
import io.mirrorctl.node.cluster.ClusterConfig;
import io.mirrorctl.node.daemon.NodeConfig;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicLong;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

/**
 * Measures how much of a failover lease the death of ZooKeeper's leader uses up. The leader is
 * frozen rather than killed, because a host that loses power closes no connections either.
 */
@Tag("nightly")
class FailoverLeaderDeathIT {
  private static final int ROUNDS = Integer.getInteger("failover.rounds", 8);

  @TempDir Path directory;
  private final Env env = Env.system();

  /** A holder that records the greatest age that its lease has reached. */
  private final class Holder implements FailoverHost {
    final AtomicLong longestGapMillis = new AtomicLong();
    final AtomicInteger renewals = new AtomicInteger();
    final List<String> interruptions = new CopyOnWriteArrayList<>();
    volatile Checkpoint saved;

    @Override
    public void save(Checkpoint checkpoint) {
      if (saved != null
          && saved.phase().isHolder()
          && checkpoint.deadlineNanos() > saved.deadlineNanos()) {
        long left = Duration.ofNanos(saved.deadlineNanos() - env.ticker().read()).toMillis();
        longestGapMillis.accumulateAndGet(saved.leaseMillis() - left, Math::max);
        renewals.incrementAndGet();
      }
      saved = checkpoint;
    }

    @Override
    public void start(Client client) {}

    @Override
    public void install(FailoverSettings settings) {
      throw new AssertionError("the settings have not changed");
    }

    @Override
    public void lapse() {
      interruptions.add("lapse");
    }

    @Override
    public void stop(boolean force) {
      interruptions.add("stop");
    }

    @Override
    public void abort(String reason) {
      interruptions.add(reason);
    }

    void awaitRenewals(int count) {
      int goal = renewals.get() + count;
      await().atMost(TestTimeout.AFTER).until(() -> renewals.get() >= goal);
    }
  }

  @Test
  @Timeout(1800)
  void theLeaseOutlastsTheDeathOfTheLeader() throws Exception {
    try (var ensemble = ZooKeeperEnsemble.start(directory.resolve("zookeeper"));
        Loop loop = Loop.start("leases", (_, e) -> e.printStackTrace());
        Closer closer = Closer.create()) {
      List<FailoverClient> clients = new ArrayList<>();
      String[] disks = {
        directory.resolve("a.img").toString(), directory.resolve("b.img").toString()
      };
      UUID array = null;
      for (String name : List.of("a", "b", "c")) {
        var config =
            NodeConfig.of(
                ClusterConfig.of("test", name, ensemble.connectString()).withoutFencing());
        MirrorNode node = closer.register(MirrorNode.start(config));
        if (array == null) {
          for (String disk : disks) {
            Files.write(Path.of(disk), new byte[8 << 20]);
          }
          var _ = node.create(NewArray.of("vol", disks).withAssumeClean().withoutChecksums());
          array = MdUuid.parse(node.detail("vol").uuid());
        } else {
          var _ = node.assemble("vol", disks);
        }
        var uri =
            new NbdUri(
                false,
                node.serveNbd("unix:" + directory.resolve(node.name() + ".nbd")),
                "",
                Optional.empty());
        clients.add(closer.register(new FailoverClient(uri, NbdClientConfig.DEFAULT, env)));
      }
      var enrollment = new Enrollment(array, "vol", "h1", Map.of());
      var holder = new Holder();
      var leases = new FailoverLeases(clients, env.ticker(), loop, env);
      leases.add(enrollment, 1, Optional.empty(), holder);
      holder.awaitRenewals(1);

      for (int round = 0; round < ROUNDS; round++) {
        int leader = ensemble.leader();
        holder.awaitRenewals(1);
        env.sleep(Duration.ofMillis(1800)); // The next renewal is almost due.
        ensemble.pause(leader);
        boolean restarts = round % 2 == 1;
        if (restarts) {
          leases.close();
          env.sleep(Duration.ofSeconds(2)); // A new supervisor needs this long to start.
          leases = new FailoverLeases(clients, env.ticker(), loop, env);
          leases.add(enrollment, 1, Optional.of(holder.saved), holder);
        }
        holder.awaitRenewals(3);
        System.out.printf(
            "longest renewal gap%s: %d ms%n",
            restarts ? " with a restart of the supervisor" : "",
            holder.longestGapMillis.getAndSet(0));
        ensemble.kill(leader);
        ensemble.start(leader);
        ensemble.awaitAll();
      }
      leases.close();
      assertThat(holder.interruptions).isEmpty();
    }
  }
}
