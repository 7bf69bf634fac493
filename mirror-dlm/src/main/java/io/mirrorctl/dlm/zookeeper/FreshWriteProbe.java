package io.mirrorctl.dlm.zookeeper;

import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.log.Slf4jLoggerBridge;
import java.io.BufferedInputStream;
import java.io.BufferedOutputStream;
import java.io.IOException;
import java.io.OutputStream;
import java.lang.System.Logger.Level;
import java.net.InetSocketAddress;
import java.net.Socket;
import java.net.SocketTimeoutException;
import java.nio.ByteBuffer;
import java.util.HashMap;
import org.apache.jute.BinaryInputArchive;
import org.apache.jute.BinaryOutputArchive;
import org.apache.jute.InputArchive;
import org.apache.zookeeper.ZooDefs.OpCode;
import org.apache.zookeeper.common.QuorumX509Util;
import org.apache.zookeeper.common.X509Exception;
import org.apache.zookeeper.server.DataTree;
import org.apache.zookeeper.server.quorum.QuorumPacket;
import org.apache.zookeeper.server.quorum.QuorumPeer.QuorumServer;
import org.apache.zookeeper.server.quorum.QuorumPeerConfig;
import org.apache.zookeeper.server.util.SerializeUtils;
import org.apache.zookeeper.txn.TxnHeader;

/**
 * A probe that has the other servers of an ensemble commit a write while this server is stopped.
 * Such a write proves that a majority without this server holds every earlier transaction.
 *
 * <p>A {@code zoo.cfg} need not list the client ports of the other servers, so the probe connects
 * to the leader's quorum port. It registers as an observer with an ID that no voter has, and
 * therefore counts for no majority. The write creates a session with a random ID, which soon
 * expires. The leader informs observers of a transaction only after it has been committed.
 */
final class FreshWriteProbe {
  private static final System.Logger LOG = Slf4jLoggerBridge.of(FreshWriteProbe.class);

  // The packet types of ZooKeeper's quorum protocol, most of which its class Leader hides.
  private static final int REQUEST = 1;
  private static final int ACK = 3;
  private static final int PING = 5;
  private static final int INFORM = 8;
  private static final int NEWLEADER = 10;
  private static final int UPTODATE = 12;
  private static final int SNAP = 15;
  private static final int OBSERVERINFO = 16;
  private static final int LEADERINFO = 17;
  private static final int ACKEPOCH = 18;

  private static final int PROTOCOL_VERSION = 0x10000;
  private static final int NO_EPOCH = -1;
  private static final int CONNECT_TIMEOUT_MILLIS = 2000;
  private static final int SESSION_TIMEOUT_MILLIS = 4000;

  private final InputArchive in;
  private final OutputStream out;

  private FreshWriteProbe(Socket socket) throws IOException {
    in = BinaryInputArchive.getArchive(new BufferedInputStream(socket.getInputStream()));
    out = new BufferedOutputStream(socket.getOutputStream());
  }

  /** Returns whether the other servers have committed a write that this call has submitted. */
  static boolean succeeds(QuorumPeerConfig config, Env env) {
    for (QuorumServer server : config.getQuorumVerifier().getVotingMembers().values()) {
      if (server.id != config.getServerId()) {
        server.recreateSocketAddresses();
        for (InetSocketAddress address : server.addr.getAllAddresses()) {
          try {
            commitThrough(address, config, env);
            return true;
          } catch (IOException | X509Exception e) {
            // Only the leader listens on its quorum port.
            LOG.log(Level.DEBUG, "no write was committed through {0}: {1}", address, e);
          }
        }
      }
    }
    return false;
  }

  private static void commitThrough(InetSocketAddress leader, QuorumPeerConfig config, Env env)
      throws IOException, X509Exception {
    int timeoutMillis = config.getTickTime() * config.getInitLimit();
    try (var tls = new QuorumX509Util();
        Socket socket = config.isSslQuorum() ? tls.createSSLSocket() : new Socket()) {
      socket.setSoTimeout(timeoutMillis);
      socket.connect(leader, CONNECT_TIMEOUT_MILLIS);
      // The first byte of a session ID names the server that has created the session.
      long session = (config.getServerId() << 56) | (env.random().nextLong() >>> 8);
      var probe = new FreshWriteProbe(socket);
      probe.register(Long.MAX_VALUE - config.getServerId());
      long deadline = env.millis() + timeoutMillis;
      while (!probe.processPacket(session)) {
        if (env.millis() > deadline) {
          throw new SocketTimeoutException("the write was not committed in time");
        }
      }
    }
  }

  private void register(long observerId) throws IOException {
    send(
        OBSERVERINFO,
        0,
        ByteBuffer.allocate(12).putLong(observerId).putInt(PROTOCOL_VERSION).array());
  }

  /** Processes one packet, and returns whether it confirms that the session has been created. */
  private boolean processPacket(long session) throws IOException {
    var packet = new QuorumPacket();
    in.readRecord(packet, "packet");
    switch (packet.getType()) {
      case LEADERINFO -> send(ACKEPOCH, 0, ByteBuffer.allocate(4).putInt(NO_EPOCH).array());
      case SNAP -> skipSnapshot();
      case NEWLEADER -> send(ACK, packet.getZxid(), new byte[0]);
      case PING -> send(PING, packet.getZxid(), new byte[0]);
      case UPTODATE ->
          send(
              REQUEST,
              -1,
              ByteBuffer.allocate(20)
                  .putLong(session)
                  .putInt(0) // The number of the request within its session
                  .putInt(OpCode.createSession)
                  .putInt(SESSION_TIMEOUT_MILLIS)
                  .array());
      case INFORM -> {
        TxnHeader committed = SerializeUtils.deserializeTxn(packet.getData()).getHeader();
        return committed.getClientId() == session && committed.getType() == OpCode.createSession;
      }
      default -> {}
    }
    return false;
  }

  private void skipSnapshot() throws IOException {
    var tree = new DataTree();
    try {
      SerializeUtils.deserializeSnapshot(tree, in, new HashMap<>());
      String _ = in.readString("signature");
    } finally {
      tree.shutdownWatcher();
    }
  }

  private void send(int type, long zxid, byte[] data) throws IOException {
    BinaryOutputArchive.getArchive(out)
        .writeRecord(new QuorumPacket(type, zxid, data, null), "packet");
    out.flush();
  }
}
