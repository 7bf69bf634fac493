package io.mirrorctl.cluster;

import static com.google.common.collect.ImmutableSet.toImmutableSet;

import io.mirrorctl.core.array.ArrayControl;
import io.mirrorctl.core.block.DiskServerSessionRecovery;
import io.mirrorctl.core.block.LostSession;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.Timeouts;
import io.mirrorctl.dlm.log.Slf4jLoggerBridge;
import io.mirrorctl.dlm.message.Answer;
import io.mirrorctl.dlm.message.ClusterMessage;
import io.mirrorctl.dlm.message.ClusterMessage.Cut;
import io.mirrorctl.dlm.message.Delivery;
import io.mirrorctl.dlm.store.Store;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicBoolean;

/**
 * A handler for lost connections to disk servers. This node can lose its path to a server that
 * other nodes can still reach. If requests are waiting for such a server, this node abandons the
 * array within seconds (see "A lost path" in docs/protocols/array.md).
 *
 * <p>A waiting request is not failed until the disk server has terminated this node's session
 * (protocol invariant P4). The request's range stays locked in the meantime. Because this node
 * cannot reach the server, another node requests the termination on its behalf. As a result, no
 * request takes effect after it has been reported as failed.
 *
 * <p>If no node can reach the server, {@link #confirmUnreachable} allows the disk to be marked as
 * failed. If the nodes reach different servers, the {@link PartitionResolver} may keep the array on
 * this node instead.
 *
 * <p>Another node cannot request the termination if this node does not know the server's name, or
 * if the server or one of the nodes runs an earlier release. The same is true if the node that
 * holds the array's token lock is itself waiting for the blocked requests. In these cases, the
 * requests wait until the member is considered unresponsive.
 *
 * <p>Threading: safe to call from any thread.
 */
final class LostConnectionHandler {
  private static final System.Logger LOG = Slf4jLoggerBridge.of(LostConnectionHandler.class);

  /**
   * The reply to a {@link Cut} message, confirming that the disk server session was terminated. The
   * reply is encoded as a refusal, with this text as the reason.
   */
  private static final String TERMINATED_REPLY = "cut";

  /** The minimum interval between two queries to the other nodes. */
  private static final Duration QUERY_INTERVAL = Duration.ofSeconds(1);

  /**
   * A session that the disk server has confirmed as terminated, after this node lost the
   * connection. The {@code slot} field identifies a node that can still reach the server's disk.
   */
  private record TerminatedSession(
      int number, DiskServerSessionRecovery sessions, LostSession session, int slot) {}

  private final BitmapSlotLocks slots;
  private final ArrayTokenLock token;
  private final ArrayMessageHandler messageHandler;
  private final DiskPathFailureCheck pathCheck;
  private final Store store;
  private final Env env;
  private final AtomicBoolean busy = new AtomicBoolean();
  private final Set<Integer> probing = ConcurrentHashMap.newKeySet();

  LostConnectionHandler(
      BitmapSlotLocks slots,
      ArrayTokenLock token,
      ArrayMessageHandler messageHandler,
      DiskPathFailureCheck pathCheck,
      Store store,
      Env env) {
    this.slots = slots;
    this.token = token;
    this.messageHandler = messageHandler;
    this.pathCheck = pathCheck;
    this.store = store;
    this.env = env;
  }

  /**
   * Terminates a disk server session on behalf of another node that has lost its connection.
   * Returns the reply to send to that node. Blocks for at most a few seconds.
   */
  static Answer answer(Cut cut, ArrayControl array, DiskPathFailureCheck pathCheck) {
    Optional<DiskServerSessionRecovery> sessions = array.sessions(cut.number());
    if (sessions.isEmpty() || !array.canDoWithout(disconnectedMembers(array))) {
      // The requesting node may be the only one that can reach all data.
      return new Answer.Accepted();
    }
    try {
      sessions.get().terminate(cut.session());
    } catch (IOException e) {
      LOG.log(
          Level.DEBUG,
          "cannot terminate a session with member {0}: {1}",
          cut.number(),
          e.getMessage());
      return new Answer.Accepted();
    }
    return pathCheck.isReachable(array, cut.number())
        ? Answer.refused(TERMINATED_REPLY)
        : new Answer.Accepted();
  }

  /** Tries to terminate another node's session from this node, and returns whether it has ended. */
  static boolean terminate(Cut cut, ArrayControl array, DiskPathFailureCheck pathCheck) {
    return answer(cut, array, pathCheck) instanceof Answer.Refused;
  }

  /** Asks the other nodes to terminate a session, and returns whether one has done so. */
  static boolean isTerminatedByPeer(ArrayTokenLock.Handle held, Cut cut) throws IOException {
    return held.propose(cut).filter(one -> one.reason().equals(TERMINATED_REPLY)).isPresent();
  }

  static Set<Integer> disconnectedMembers(ArrayControl array) {
    return array.receiving().stream()
        .filter(number ->
            array.sessions(number).flatMap(DiskServerSessionRecovery::lostSession).isPresent())
        .collect(toImmutableSet());
  }

  Duration unreachableDiskTimeout() {
    return Timeouts.unreachableDisk(store.sessionTimeout());
  }

  /**
   * Runs the given action unless another node can reach the member. If one can, this node may win a
   * partition and fail the member nevertheless. If path checking is disabled, the other nodes are
   * not asked. This method does not block.
   */
  void confirmUnreachable(int number, Runnable onConfirmed) {
    if (pathCheck.isAbandoned()) {
      return;
    }
    if (!pathCheck.isEnabled()) {
      env.ioWhenPossible(onConfirmed);
    } else if (probing.add(number)) {
      env.ioWhenPossible(() -> probe(number, onConfirmed));
    }
  }

  private void probe(int number, Runnable onConfirmed) {
    try (ArrayTokenLock.Handle held = token.acquireForMemberChange()) {
      pathCheck.checkNotAbandoned();
      Optional<ArrayControl> array =
          messageHandler.control().filter(one -> one.receiving().contains(number));
      if (array.isEmpty()) {
        return;
      }
      if (held.propose(new ClusterMessage.Probe(number)).isEmpty()) {
        onConfirmed.run();
      } else if (pathCheck.partitions().isPresent()) {
        pathCheck.partitions().get().tryToKeepArray(held, array.get());
      }
    } catch (IOException e) {
      LOG.log(
          Level.DEBUG, "cannot ask the other nodes about member {0}: {1}", number, e.getMessage());
    } finally {
      Future<?> _ = env.after(QUERY_INTERVAL, () -> probing.remove(number));
    }
  }

  /**
   * Asks the other nodes to terminate the disk server sessions whose connections this node has
   * lost. Nothing is sent if the previous request was very recent. This method returns immediately.
   */
  void requestTermination() {
    if (pathCheck.isEnabled() && busy.compareAndSet(false, true)) {
      env.ioWhenPossible(this::run);
    }
  }

  private void run() {
    try {
      if (!pathCheck.isAbandoned() && !slots.peerSlots().isEmpty()) {
        terminateAndAbandon();
      }
    } catch (IOException e) {
      LOG.log(Level.DEBUG, "cannot ask the other nodes about a disk server: {0}", e.getMessage());
    } finally {
      Future<?> _ = env.after(QUERY_INTERVAL, () -> busy.set(false));
    }
  }

  private void terminateAndAbandon() throws IOException {
    try (ArrayTokenLock.Handle held = token.acquireForMemberChange()) {
      pathCheck.checkNotAbandoned();
      Optional<ArrayControl> array = messageHandler.control();
      if (array.isPresent() && array.get().withAbandonedWrites().isEmpty()) {
        List<TerminatedSession> terminated = terminateLostSessions(held, array.get());
        if (!terminated.isEmpty() && !isPartitioned(held, array.get())) {
          abandon(terminated);
        }
      }
    }
  }

  /**
   * Returns whether a side of a partition has to be picked. All nodes then wait until {@link
   * #confirmUnreachable} is called, so that a brief partition changes nothing.
   */
  private boolean isPartitioned(ArrayTokenLock.Handle held, ArrayControl array) throws IOException {
    Optional<PartitionResolver> partitions = pathCheck.partitions();
    return partitions.isPresent() && partitions.get().isPartitioned(held, array);
  }

  /**
   * Asks the other nodes to contact the disk servers and terminate this node's lost sessions.
   * Returns an empty list if this node cannot abandon the array without waiting for a member. This
   * happens if the member's session cannot be terminated, or if the member is unresponsive although
   * its session was not lost.
   */
  private static List<TerminatedSession> terminateLostSessions(
      ArrayTokenLock.Handle held, ArrayControl array) throws IOException {
    List<TerminatedSession> all = new ArrayList<>();
    for (int number : array.receiving()) {
      Optional<DiskServerSessionRecovery> sessions = array.sessions(number);
      Optional<LostSession> lost = sessions.flatMap(DiskServerSessionRecovery::lostSession);
      if (lost.isPresent()) {
        Optional<Delivery.Refused> cut =
            held.propose(new Cut(number, lost.get()))
                .filter(one -> one.reason().equals(TERMINATED_REPLY));
        if (cut.isEmpty()) {
          return List.of();
        }
        all.add(new TerminatedSession(number, sessions.get(), lost.get(), cut.get().slot()));
      } else if (array.isUnresponsive(number)) {
        return List.of();
      }
    }
    return List.copyOf(all);
  }

  private void abandon(List<TerminatedSession> all) {
    Optional<TerminatedSession> abandoned = Optional.empty();
    for (TerminatedSession one : all) {
      if (one.sessions().abandon(one.session())) {
        abandoned = Optional.of(one);
      }
    }
    abandoned.ifPresent(one ->
        pathCheck.abandonArray(
            new DiskPathFailureCheck.PathLoss(
                Optional.of(one.number()),
                Optional.of(one.slot()),
                "there is no connection to its server")));
  }
}
