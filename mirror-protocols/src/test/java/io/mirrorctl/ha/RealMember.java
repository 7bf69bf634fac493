package io.mirrorctl.ha;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.Loop;
import io.mirrorctl.dlm.lock.Lockspace;
import io.mirrorctl.dlm.member.JoinResult;
import io.mirrorctl.dlm.member.MemberPorts;
import io.mirrorctl.dlm.member.MemberSettings;
import io.mirrorctl.dlm.member.Membership;
import io.mirrorctl.dlm.member.MembershipListener;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.dlm.zookeeper.ZooKeeperOptions;
import io.mirrorctl.dlm.zookeeper.ZooKeeperStore;
import java.io.IOException;

/**
 * A cluster member with real clocks, threads and ZooKeeper servers, but without the other parts of
 * a node.
 */
public final class RealMember implements AutoCloseable {
  private final Loop loop;
  private final Membership membership;

  /**
   * @param cluster the root znode of the cluster, such as {@code /heads}
   */
  public RealMember(EmbeddedZooKeeper server, String cluster, int number) throws IOException {
    loop = Loop.start("node-" + number, (_, _) -> {});
    ZooKeeperOptions servers = ZooKeeperOptions.of(server.connectString(), cluster);
    membership =
        Membership.of(
            MemberSettings.of(number),
            MemberPorts.of(
                loop,
                Env.system(),
                timeout ->
                    ZooKeeperStore.connect(servers.withSessionTimeout(timeout), loop)
                        .<Store>thenApply(store -> store),
                new MembershipListener() {}));
    assertThat(Await.uninterruptibly(membership.join(TestTimeout.AFTER), "joining"))
        .isInstanceOf(JoinResult.Joined.class);
  }

  public Membership membership() {
    return membership;
  }

  /** Returns the handle with which this member joins lockspaces. */
  public Lockspace.Node node() {
    return new Lockspace.Node(membership.store(), loop, Env.system(), membership.standing());
  }

  /** Simulates the death of the process. */
  public void die() {
    membership.close();
  }

  @Override
  public void close() {
    membership.close();
    Loop.Timer _ = loop.after(MemberSettings.of(1).lastTasks(), loop::close);
  }
}
