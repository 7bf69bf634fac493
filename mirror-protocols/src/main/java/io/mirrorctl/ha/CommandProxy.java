package io.mirrorctl.ha;

import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.ha.link.LinkListener;
import io.mirrorctl.ha.link.LinkSession;
import io.mirrorctl.net.ProtocolViolation;
import io.mirrorctl.scsi.MasterPath;
import io.mirrorctl.scsi.ScsiTarget;
import io.mirrorctl.scsi.protocol.ScsiResult;
import io.mirrorctl.scsi.state.NexusSession;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.TimeUnit;
import java.util.function.Function;
import org.jspecify.annotations.Nullable;

/**
 * Has the other head carry out commands that come to this one (proxy mode), and carries out those
 * that come to the other one, over an interlink whose listener this is.
 *
 * <p>Threading: safe from any thread. A command of the other head that has to wait takes a thread
 * of {@link Env#io}.
 */
public final class CommandProxy implements LinkListener, MasterPath {
  private static final long PATIENCE = TimeUnit.SECONDS.toNanos(2);

  private final Function<String, Optional<ScsiTarget>> targets;
  private final Env env;

  /** Sessions of this head that have sent commands to the other one. */
  private final Set<NexusSession> known = ConcurrentHashMap.newKeySet();

  private volatile @Nullable Connection connection;
  private volatile long downSince;

  /** What goes each way over one connection. */
  private record Connection(
      LinkSession link, ForwardedCommands forwarded, ReceivedCommands guests) {}

  /**
   * @param targets of this head, by name
   */
  public CommandProxy(Function<String, Optional<ScsiTarget>> targets, Env env) {
    this.targets = targets;
    this.env = env;
    this.downSince = env.ticker().read();
  }

  /** Whether the other head can be asked. */
  public boolean isUp() {
    return connection != null;
  }

  /**
   * Whether initiators are to use this way: also while it is down for a moment, as they get BUSY
   * then and retry.
   */
  public boolean isReachable() {
    return isUp() || env.ticker().read() - downSince < PATIENCE;
  }

  @Override
  public @Nullable ScsiResult execute(ForwardedCommand forwarded) throws IOException {
    Connection now = connection;
    if (now == null) {
      throw new DeviceException(IoFailure.BUSY, "the interlink to the master is down");
    }
    return now.forwarded.execute(forwarded);
  }

  @Override
  public boolean start(Batch batch, ForwardedCommand forwarded) {
    Connection now = connection;
    return now != null && now.forwarded.start(batch, forwarded);
  }

  /** A session of this head is over, and its commands have ended. */
  @Override
  public void ended(NexusSession session) {
    if (known.remove(session)) {
      Connection now = connection;
      if (now != null) {
        now.forwarded.ended(session);
      }
    }
  }

  @Override
  public void up(LinkSession link) {
    connection =
        new Connection(
            link,
            new ForwardedCommands(link, known, env),
            new ReceivedCommands(link, targets, env));
  }

  @Override
  public void received(LinkSession link, long id, ByteBuffer message) throws ProtocolViolation {
    Connection now = connection;
    if (now == null) {
      return;
    }
    ProxyWord word = ProxyWord.read(message);
    if (word == ProxyWord.RESULT) {
      now.forwarded.ended(id, message);
    } else {
      now.guests.received(word, id, message);
    }
  }

  @Override
  public void down(LinkSession link, String why) {
    Connection was = connection;
    downSince = env.ticker().read();
    connection = null;
    if (was != null) {
      was.forwarded.lost();
      was.guests.lost();
    }
  }
}
