package io.mirrorctl.nbd.client;

import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.LostSession;
import io.mirrorctl.core.block.RemoteSessions;
import io.mirrorctl.nbd.NodeIdentity;
import java.io.IOException;
import java.net.UnknownHostException;
import java.time.Duration;
import java.util.Optional;

/** The sessions of a node's device with a disk server. All nodes may wait for these calls. */
final class LinkSessions implements RemoteSessions {
  private static final Duration CUT_LIMIT = Duration.ofSeconds(2);

  /** For a server that has just answered another node. */
  private static final Duration CONNECT_LIMIT = Duration.ofSeconds(1);

  /** Its host has accepted the connection: only a proxy or a busy server makes this take long. */
  private static final Duration GREETING_LIMIT = Duration.ofSeconds(3);

  private final ServerLink link;
  private final ClientSession.Setup setup;
  private final NodeIdentity self;

  LinkSessions(ServerLink link, ClientSession.Setup setup, NodeIdentity self) {
    this.link = link;
    this.setup = setup;
    this.self = self;
  }

  @Override
  public Optional<LostSession> lost() {
    return link.lostSession();
  }

  @Override
  public void cut(LostSession session) throws IOException {
    if (link.status().connection() != NbdStatus.Connection.CONNECTED) {
      throw new DeviceException(IoFailure.GONE, setup.uri() + ": there is no connection");
    }
    Deadline deadline = in(CUT_LIMIT);
    ClientSocket socket = ClientSocket.connect(setup.uri().address(), deadline);
    try {
      ClientHandshake.cut(socket, setup.uri(), setup.config().tls(), self, session, deadline);
    } finally {
      socket.abort();
    }
  }

  @Override
  public boolean abandon(LostSession cut) {
    return !mayBeBack() && link.abandon(cut);
  }

  /**
   * After a restart of the server, the link may just be pausing before its next attempt. An unknown
   * name proves nothing: Java remembers for 10 s that a container had none while it was restarted.
   */
  private boolean mayBeBack() {
    try {
      ClientSocket socket = ClientSocket.connect(setup.uri().address(), in(CONNECT_LIMIT));
      try {
        ClientHandshake.awaitGreeting(socket, setup.uri(), in(GREETING_LIMIT));
      } finally {
        socket.abort();
      }
      return true;
    } catch (IOException e) {
      return e.getCause() instanceof UnknownHostException;
    }
  }

  private Deadline in(Duration limit) {
    return Deadline.in(limit, setup.env().ticker());
  }
}
