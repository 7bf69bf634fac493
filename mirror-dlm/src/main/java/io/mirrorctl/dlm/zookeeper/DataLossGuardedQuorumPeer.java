package io.mirrorctl.dlm.zookeeper;

import io.mirrorctl.dlm.log.Slf4jLoggerBridge;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.lang.System.Logger.Level;
import javax.security.sasl.SaslException;
import org.apache.zookeeper.server.quorum.QuorumPeer;
import org.apache.zookeeper.server.quorum.Vote;
import org.jspecify.annotations.Nullable;

/**
 * A ZooKeeper server that abstains from leader elections if its data directory is empty, unless the
 * whole ensemble is new.
 *
 * <p>A reinstalled server has lost the transactions that it acknowledged. If a reinstalled server
 * and a lagging server formed a majority, the ensemble would lose acknowledged transactions. A
 * server without data therefore does not vote until it has synchronized with a leader that the
 * other servers have elected.
 *
 * <p>ZooKeeper already ignores a server's vote if the server's last transaction ID is -1. However,
 * ZooKeeper relies on the operator to say whether an ensemble is new. This class needs no such
 * input: it treats the ensemble as new if even the elected leader has no transactions.
 */
final class DataLossGuardedQuorumPeer extends QuorumPeer {
  private static final System.Logger LOG = Slf4jLoggerBridge.of(DataLossGuardedQuorumPeer.class);

  /** The ID (zxid) of the first transaction in ZooKeeper's first epoch. */
  private static final long FIRST_ZXID = (1L << 32) + 1;

  private volatile boolean abstaining;

  DataLossGuardedQuorumPeer() throws SaslException {}

  /** Receives the result of each election, before this server contacts the leader. */
  @Override
  public synchronized void setCurrentVote(@Nullable Vote elected) {
    if (elected != null
        && !abstaining
        && elected.getZxid() >= FIRST_ZXID
        && hasNeverSynchronized()) {
      abstaining = true;
      LOG.log(
          Level.WARNING,
          "this ZooKeeper server has no data yet; it will join the ensemble after the"
              + " other servers have formed a majority without it");
      throw new IllegalStateException("restarting the leader election without this server's vote");
    }
    super.setCurrentVote(elected);
  }

  @Override
  public long getLastLoggedZxid() {
    return isAbstaining() && getPeerState() == ServerState.LOOKING ? -1 : super.getLastLoggedZxid();
  }

  boolean isAbstaining() {
    return abstaining && hasNeverSynchronized();
  }

  private boolean hasNeverSynchronized() {
    try {
      return getCurrentEpoch() == 0;
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }
}
