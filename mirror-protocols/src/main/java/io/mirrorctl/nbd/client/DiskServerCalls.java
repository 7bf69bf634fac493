package io.mirrorctl.nbd.client;

import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.FencingDevice;
import io.mirrorctl.core.block.FencingDevice.Fence;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.LostSession;
import io.mirrorctl.core.block.RemoteSessions;
import io.mirrorctl.core.env.Timeouts;
import io.mirrorctl.nbd.NodeIdentity;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.net.UnknownHostException;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;

/**
 * What a node asks of a disk server besides requests, each by a connection of its own: to refuse
 * dead nodes, and to end sessions that other nodes have lost. All nodes may wait for these calls.
 *
 * <p>Threading: any thread.
 */
final class DiskServerCalls implements RemoteSessions {
  private static final Duration CUT_LIMIT = Duration.ofSeconds(2);

  /** For a server that has just answered another node. */
  private static final Duration CONNECT_LIMIT = Duration.ofSeconds(1);

  /** Its host has accepted the connection: only a proxy or a busy server makes this take long. */
  private static final Duration GREETING_LIMIT = Duration.ofSeconds(3);

  private final ServerLink link;
  private final ClientSession.Setup setup;
  private final NodeIdentity self;

  DiskServerCalls(ServerLink link, ClientSession.Setup setup, NodeIdentity self) {
    this.link = link;
    this.setup = setup;
    this.self = self;
  }

  /** See {@link FencingDevice#fence}. */
  Fence fence(Map<Integer, Long> nodes) throws IOException {
    List<NodeIdentity> victims = self.peers(nodes);
    setup.owed().add(nodes);
    if (link.status().connection() != NbdStatus.Connection.CONNECTED) {
      return Fence.BEFORE_USE; // The next session delivers the fence before any request.
    }
    try {
      // An idle connection may not have noticed a dead host, which must not delay the takeover.
      call(setup.in(Timeouts.RECONNECT), _ -> {});
      Deadline deadline = setup.connectDeadline();
      link.disk().look(deadline); // another disk's server would refuse them as well, in vain
      call(deadline, socket -> setup.greet(socket, deadline).fence(self, victims, link.storage()));
      setup.owed().paid(nodes);
      return Fence.DONE;
    } catch (InterruptedIOException e) {
      throw e;
    } catch (IOException e) {
      breakOff("a dead node has to be fenced first: " + Outage.words(e));
      return Fence.BEFORE_USE;
    }
  }

  /** See {@link FencingDevice#fenceFirst}. */
  void fenceFirst(Map<Integer, Long> nodes) {
    if (setup.owed().addNew(nodes)) {
      breakOff("a dead node has to be fenced first");
    }
  }

  /** Ends the present session: the next one notifies the server before it takes a request. */
  private void breakOff(String why) {
    // not GONE, with which a session ends in order: what the server has not read must not arrive
    link.breakOff(new DeviceException(IoFailure.OTHER, setup.uri() + ": " + why));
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
    Deadline deadline = setup.in(CUT_LIMIT);
    call(deadline, socket -> setup.greet(socket, deadline).cut(self, session));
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
      call(
          setup.in(CONNECT_LIMIT),
          socket -> new OptionChannel(socket, setup.in(GREETING_LIMIT)).greet());
      return true;
    } catch (IOException e) {
      return e.getCause() instanceof UnknownHostException;
    }
  }

  private void call(Deadline deadline, ClientSocket.Call call) throws IOException {
    ClientSocket.call(setup.uri().address(), deadline, call);
  }
}
