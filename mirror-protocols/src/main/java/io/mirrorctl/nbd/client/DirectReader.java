package io.mirrorctl.nbd.client;

import io.mirrorctl.core.block.LocalFile;
import io.mirrorctl.core.block.TimedFileReader;
import io.mirrorctl.core.block.Transfer;
import io.mirrorctl.core.env.Env;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import org.jspecify.annotations.Nullable;

/**
 * Reads the file that a pool server of this host exports, without a round trip to that server; see
 * docs/protocols/direct-reads.md. One instance belongs to one {@link ClientSession}.
 *
 * <p>Each read that the server answers quickly permits direct reads for a moment. A server that is
 * slow, hangs or has fenced this node therefore soon gets all reads again, and its timeouts and
 * errors apply as usual.
 *
 * <p>Threading: thread-safe.
 */
final class DirectReader {
  private static final System.Logger LOG = System.getLogger(DirectReader.class.getName());

  /** A slower read shows a disk for which the round trip does not matter. */
  static final Duration QUICK_READ = Duration.ofMillis(3);

  /** The time for which a quick read permits direct ones. */
  static final Duration PERMIT = Duration.ofMillis(10);

  /** The time for which the file stays open, and so keeps its file system from being unmounted. */
  private static final Duration HOLD = Duration.ofSeconds(2);

  private static final long QUICK_READ_NANOS = QUICK_READ.toNanos();
  private static final long PERMIT_NANOS = PERMIT.toNanos();

  private final LocalFile identity;
  private final Env env;
  private final AtomicBoolean holding = new AtomicBoolean();
  private final CountDownLatch closed = new CountDownLatch(1);
  private volatile @Nullable TimedFileReader file;
  private volatile long permitEndNanos;

  DirectReader(LocalFile identity, Env env) {
    this.identity = identity;
    this.env = env;
    this.permitEndNanos = env.ticker().read();
  }

  /**
   * Tries to fill a buffer from the file, without changing its position. This method waits for at
   * most {@link #QUICK_READ}.
   *
   * @return false if the caller must send the read to the server, as {@link #timed}
   */
  boolean tryRead(long offset, ByteBuffer into) {
    if (env.ticker().read() - permitEndNanos >= 0 || closed.getCount() == 0) {
      return false;
    }
    TimedFileReader open = file;
    if (open == null && holding.compareAndSet(false, true)) {
      env.ioWhenPossible(this::hold);
    }
    return open != null && open.tryRead(offset, into, QUICK_READ);
  }

  /** Wraps a read that is about to be sent to the server, so that it can renew the permit. */
  Transfer timed(Transfer read) {
    long startNanos = env.ticker().read();
    return new Transfer.Forwarded(read) {
      @Override
      public void ended(Outcome outcome) {
        long now = env.ticker().read();
        if (outcome.equals(Outcome.DONE) && now - startNanos <= QUICK_READ_NANOS) {
          permitEndNanos = now + PERMIT_NANOS;
        }
        passed.ended(outcome);
      }
    };
  }

  /** Starts no further read, and closes the file in the background. */
  void close() {
    closed.countDown();
  }

  /** Keeps the file open for a while. The next read after that opens it again. */
  private void hold() {
    try (TimedFileReader opened = tryOpen()) {
      file = opened;
      boolean _ = closed.await(HOLD.toNanos(), TimeUnit.NANOSECONDS);
    } catch (IOException e) {
      LOG.log(Level.DEBUG, "cannot close {0}: {1}", identity.path(), e.getMessage());
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    } finally {
      file = null;
      holding.set(false);
    }
  }

  private @Nullable TimedFileReader tryOpen() {
    try {
      return TimedFileReader.isSupported() ? TimedFileReader.open(identity) : null;
    } catch (IOException e) { // For example, the server runs in a container with its own mounts.
      LOG.log(Level.DEBUG, "all reads go to the pool server: {0}", e.getMessage());
      return null;
    }
  }
}
