package io.mirrorctl.dlm.member;

import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.Loop;

/**
 * The services and callbacks that a node needs to take part in a cluster.
 *
 * @param loop the event loop on which the membership runs; the caller closes it after the
 *     membership has ended
 * @param connector opens the session
 * @param listener receives the membership events
 * @param past the node's earlier incarnations in this process
 */
public record MemberPorts(
    Loop loop,
    Env env,
    CoordinationStoreConnector connector,
    MembershipListener listener,
    Arbiter arbiter,
    FenceAgent fence,
    PastIncarnationIoTracker past) {

  /** Creates the dependencies for a node that has no record of its earlier incarnations. */
  public MemberPorts(
      Loop loop,
      Env env,
      CoordinationStoreConnector connector,
      MembershipListener listener,
      Arbiter arbiter,
      FenceAgent fence) {
    this(loop, env, connector, listener, arbiter, fence, new PastIncarnationIoTracker());
  }

  /**
   * Returns the default dependencies: there is no fence agent, and the ZooKeeper majority acts as
   * the arbiter.
   */
  public static MemberPorts of(
      Loop loop, Env env, CoordinationStoreConnector connector, MembershipListener listener) {
    return new MemberPorts(
        loop, env, connector, listener, Arbiter.zooKeeperMajority(), FenceAgent.none());
  }

  /** Returns a copy with the given arbiter. */
  public MemberPorts decidedBy(Arbiter other) {
    return new MemberPorts(loop, env, connector, listener, other, fence, past);
  }

  /** Returns a copy with the given fence agent. */
  public MemberPorts fencedBy(FenceAgent other) {
    return new MemberPorts(loop, env, connector, listener, arbiter, other, past);
  }

  /** Returns a copy that uses the given tracker for the I/O of earlier incarnations. */
  public MemberPorts after(PastIncarnationIoTracker other) {
    return new MemberPorts(loop, env, connector, listener, arbiter, fence, other);
  }
}
