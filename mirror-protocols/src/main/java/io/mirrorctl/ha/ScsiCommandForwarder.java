package io.mirrorctl.ha;

import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.lock.Standing;
import io.mirrorctl.ha.link.InterlinkMessageListener;
import io.mirrorctl.ha.link.InterlinkSession;
import io.mirrorctl.net.ProtocolViolation;
import io.mirrorctl.scsi.LunMasterCommandForwarder;
import io.mirrorctl.scsi.ScsiTarget;
import io.mirrorctl.scsi.protocol.ScsiResult;
import io.mirrorctl.scsi.state.NexusSession;
import java.io.IOException;
import java.lang.ref.WeakReference;
import java.nio.ByteBuffer;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.TimeUnit;
import java.util.function.Function;
import java.util.function.LongPredicate;
import java.util.stream.Stream;
import org.jspecify.annotations.Nullable;

/**
 * The SCSI command forwarder for proxy mode. It listens on the interlink, which connects the two
 * heads (nodes). The forwarder sends the commands of this head's initiators to the other head, and
 * executes the commands that the other head sends.
 *
 * <p>Threading: safe to call from any thread. A forwarded command that has to block uses a thread
 * of {@link Env#io}.
 */
public final class ScsiCommandForwarder
    implements InterlinkMessageListener, LunMasterCommandForwarder {
  private static final long GRACE_PERIOD_NANOS = TimeUnit.SECONDS.toNanos(2);

  private final Function<String, Optional<ScsiTarget>> targets;
  private final LongPredicate mustDisconnect;
  private final Env env;

  /** The sessions of this head that have forwarded commands to the other head. */
  private final Set<NexusSession> knownSessions = ConcurrentHashMap.newKeySet();

  private volatile @Nullable Connection connection;
  private volatile long downSince;

  /**
   * The sender of the last connection that was lost. Only the writes that have yet to expire keep
   * it reachable, so that the connection's buffers are freed afterwards.
   */
  private volatile WeakReference<ForwardedCommandSender> lostSender = new WeakReference<>(null);

  /** One interlink connection, with the commands that are forwarded over it in both directions. */
  private record Connection(
      InterlinkSession link, ForwardedCommandSender sender, ForwardedCommandExecutor executor) {}

  /**
   * Creates a forwarder that is not connected yet, and that ignores the cluster's membership.
   *
   * @param targets looks up the targets of this head by name
   */
  public ScsiCommandForwarder(Function<String, Optional<ScsiTarget>> targets, Env env) {
    this(targets, _ -> false, env);
  }

  /**
   * Creates a forwarder that is not connected yet. It ends a connection as soon as this head or the
   * other head has left the cluster.
   *
   * @param targets looks up the targets of this head by name
   * @param standing the membership of this head
   */
  public ScsiCommandForwarder(
      Function<String, Optional<ScsiTarget>> targets, Standing standing, Env env) {
    this(targets, peer -> standing.isGone(peer) || standing.end().isPresent(), env);
  }

  private ScsiCommandForwarder(
      Function<String, Optional<ScsiTarget>> targets, LongPredicate mustDisconnect, Env env) {
    this.mustDisconnect = mustDisconnect;
    this.targets = targets;
    this.env = env;
    this.downSince = env.ticker().read();
  }

  /** Returns whether the interlink to the other head is up. */
  public boolean isUp() {
    return connection != null;
  }

  /**
   * Returns whether initiators should use the path through this head. This method still returns
   * true during a brief outage of the interlink. During such an outage, initiators receive BUSY and
   * retry.
   */
  public boolean isReachable() {
    return isUp() || env.ticker().read() - downSince < GRACE_PERIOD_NANOS;
  }

  /** Returns what the commands that this head has forwarded are waiting for. */
  public List<ForwardedCommandWait> waits() {
    return Stream.concat(
            Stream.ofNullable(lostSender.get()),
            Stream.ofNullable(connection).map(Connection::sender))
        .distinct()
        .flatMap(ForwardedCommandSender::waits)
        .toList();
  }

  @Override
  public @Nullable ScsiResult execute(ForwardedCommand forwarded) throws IOException {
    Connection current = connection;
    if (current == null) {
      throw new DeviceException(IoFailure.BUSY, "the interlink to the master is down");
    }
    return current.sender.execute(forwarded);
  }

  @Override
  public boolean start(Batch batch, ForwardedCommand forwarded) {
    Connection current = connection;
    return current != null && current.sender.start(batch, forwarded);
  }

  /** Handles the end of a session on this head. All of the session's commands have completed. */
  @Override
  public void onEnded(NexusSession session) {
    if (knownSessions.remove(session)) {
      Connection current = connection;
      if (current != null) {
        current.sender.onEnded(session);
      }
    }
  }

  @Override
  public void onConnected(InterlinkSession link) {
    connection =
        new Connection(
            link,
            new ForwardedCommandSender(link, knownSessions, mustDisconnect, env),
            new ForwardedCommandExecutor(link, targets, env));
  }

  @Override
  public void onMessage(InterlinkSession link, long id, ByteBuffer message)
      throws ProtocolViolation {
    Connection current = connection;
    if (current == null) {
      return;
    }
    ProxyMessageType type = ProxyMessageType.read(message);
    if (type == ProxyMessageType.RESULT) {
      current.sender.onEnded(id, message);
    } else {
      current.executor.onMessage(type, id, message);
    }
  }

  @Override
  public void onDisconnected(InterlinkSession link, String reason) {
    Connection previous = connection;
    downSince = env.ticker().read();
    connection = null;
    if (previous != null) {
      lostSender = new WeakReference<>(previous.sender);
      previous.sender.onLinkDown();
      previous.executor.onLinkDown();
    }
  }
}
