package io.mirrorctl.node.daemon.arrays;

import io.mirrorctl.core.env.Await;
import io.mirrorctl.dlm.lock.JoinOutcome;
import io.mirrorctl.dlm.lock.Lockspace;
import io.mirrorctl.dlm.lock.LockspaceListener;
import io.mirrorctl.dlm.lock.LockspaceSettings;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.ha.RealMember;
import java.io.IOException;
import java.util.Map;

/** A node that joins the lockspace of an array without using the array in any other way. */
public final class ArrayUser implements AutoCloseable {
  private final RealMember member;
  private final Lockspace lockspace;

  public ArrayUser(EmbeddedZooKeeper server, int number) throws IOException {
    member = new RealMember(server, "/users-of-an-array", number);
    JoinOutcome joined =
        Await.response(
            Lockspace.join(
                member.node(),
                "md-1",
                new LockspaceSettings(4, Map.of()),
                new LockspaceListener() {}),
            "joining");
    lockspace = ((JoinOutcome.Joined) joined).lockspace();
    member.membership().onViewChange(lockspace::nodesGone);
  }

  public Lockspace.Node node() {
    return member.node();
  }

  public Lockspace lockspace() {
    return lockspace;
  }

  /** Simulates the death of the process. */
  public void die() {
    member.die();
  }

  @Override
  public void close() {
    member.close();
  }
}
