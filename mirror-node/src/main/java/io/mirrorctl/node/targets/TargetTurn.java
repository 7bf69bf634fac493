package io.mirrorctl.node.targets;

import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Background;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.lock.Lock;
import io.mirrorctl.dlm.lock.LockMode;
import io.mirrorctl.dlm.lock.LockOutcome;
import io.mirrorctl.dlm.lock.LockRequest;
import io.mirrorctl.dlm.lock.Lockspace;
import io.mirrorctl.dlm.lock.Step;
import java.io.Closeable;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.locks.ReentrantLock;

/**
 * Has the heads of a cluster change its targets one at a time, and each know of a change before it
 * is answered: docs/protocols/heads.md.
 *
 * <p>A head that changes something holds the lock {@code targets-turn} in EX. Each head holds
 * {@code targets-known} in PR. A head that has made a change requests that lock in EX, and each
 * head gives way once it has followed the change.
 *
 * <p>Threading: any thread.
 */
final class TargetTurn implements Closeable {
  private static final System.Logger LOG = System.getLogger(TargetTurn.class.getName());
  private static final Duration PAUSE = Duration.ofSeconds(1);

  /** Others of this node's changes are waited for as long as those of other nodes. */
  private static final Duration PATIENCE = Duration.ofSeconds(60);

  private final Lockspace lockspace;
  private final Lock turn;
  private final Lock known;
  private final Follow follow;
  private final Env env;

  /** Held by the thread that uses {@link #turn}; before {@link #telling}. */
  private final ReentrantLock changing = new ReentrantLock(true);

  /** Held by the thread that uses {@link #known}. */
  private final ReentrantLock telling = new ReentrantLock();

  /** Whether another head waits for this one, and nobody here sees to it. */
  private final AtomicBoolean wanted = new AtomicBoolean();

  private volatile boolean closed;

  /** Learns what others have changed. */
  @FunctionalInterface
  interface Follow {
    /** Returns when all of it counts here. */
    void follow() throws IOException;
  }

  TargetTurn(Lockspace lockspace, Follow follow, Env env) {
    this.lockspace = lockspace;
    this.follow = follow;
    this.env = env;
    this.turn = lockspace.lock("targets-turn");
    this.known = lockspace.lock("targets-known", _ -> giveWaySoon());
  }

  /** From now on others wait until this head knows of their changes. */
  void begin() throws IOException {
    telling.lock();
    try {
      take(known, LockMode.PR, LockMode.NL, "meeting the nodes that serve targets");
    } finally {
      telling.unlock();
    }
  }

  /** Makes a change while no other head makes one. */
  <T> T change(Await.Task<T> change) throws IOException {
    awaitOwn();
    try {
      take(turn, LockMode.EX, LockMode.NL, "waiting for another change of targets");
      try {
        return change.run();
      } finally {
        giveBack(turn, LockMode.NL);
      }
    } finally {
      changing.unlock();
    }
  }

  private void awaitOwn() throws IOException {
    try {
      if (!changing.tryLock(PATIENCE.toSeconds(), TimeUnit.SECONDS)) {
        throw new IOException(
            "this node still waits with another change of targets; mirrorctl nodes shows for whom");
      }
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw (IOException) new InterruptedIOException("interrupted").initCause(e);
    }
  }

  /** Within a change: returns when all heads know what was changed so far. */
  void awaitAll() throws IOException {
    telling.lock();
    try {
      take(
          known,
          LockMode.EX,
          LockMode.PR,
          "this is done, but another node that serves the targets is silent");
      giveBack(known, LockMode.PR);
    } finally {
      telling.unlock();
    }
  }

  /**
   * Returns with the lock in a mode. If it fails, the lock does not stay in that mode, also if it
   * is granted late.
   *
   * @param before the mode that it has
   */
  static void take(Lock lock, LockMode mode, LockMode before, String what) throws IOException {
    CompletableFuture<LockOutcome> asked = lock.convert(mode);
    LockOutcome outcome;
    try {
      outcome = Await.answer(asked, what);
    } catch (IOException e) {
      outcome = takenBack(lock, asked, before, e);
    }
    if (!(outcome instanceof LockOutcome.Granted)) {
      throw new IOException(what + ": this node serves no targets any more");
    }
  }

  /** Ends a request that was not answered in time; returns the answer if that came first. */
  private static LockOutcome takenBack(
      Lock lock, CompletableFuture<LockOutcome> asked, LockMode before, IOException why)
      throws IOException {
    lock.cancel();
    try {
      LockOutcome outcome = Await.answer(asked, "taking a request back");
      if (!(outcome instanceof LockOutcome.Cancelled)) {
        return outcome;
      }
    } catch (IOException e) { // the servers are away
      why.addSuppressed(e);
      Background.onSuccess(
          asked,
          late -> {
            if (late instanceof LockOutcome.Granted) {
              var _ = lock.convert(before);
            }
          });
    }
    throw why;
  }

  /** Lets others go on. It comes to pass, whether this one can wait for that or not. */
  private static void giveBack(Lock lock, LockMode mode) throws IOException {
    var _ = Await.answer(lock.convert(mode), "ending a change of targets");
  }

  /** On the loop: another head has changed something, and waits. */
  private void giveWaySoon() {
    if (!wanted.getAndSet(true)) {
      env.ioWhenPossible(this::giveWay);
    }
  }

  private void giveWay() {
    telling.lock();
    try {
      wanted.set(false);
      while (!closed && !isFollowed()) {
        env.sleep(PAUSE);
      }
      if (!closed) {
        // else, of several heads that give way, one always has PR again before the last has not
        var again = new Step(known, LockRequest.to(LockMode.PR).behindOthers());
        var _ =
            Await.answer(
                lockspace.run(List.of(Step.to(known, LockMode.NL), again)),
                "telling that this node knows the targets");
      }
    } catch (IOException e) {
      LOG.log(Level.DEBUG, e.getMessage()); // this node is out, or will be
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    } finally {
      telling.unlock();
    }
  }

  private boolean isFollowed() {
    try {
      follow.follow();
      return true;
    } catch (IOException e) {
      LOG.log(Level.WARNING, "a change of targets does not count here yet: {0}", e.getMessage());
      return false;
    } catch (RuntimeException e) { // a bug; heads that wait for this one would wait for ever
      LOG.log(Level.ERROR, "a change of targets does not count here yet", e);
      return false;
    }
  }

  /** This head follows no more changes; a head that makes one waits until this is closed. */
  void end() {
    closed = true;
  }

  /** Others wait no more for this head, which serves nothing. */
  @Override
  public void close() throws IOException {
    end();
    for (Lock lock : List.of(turn, known)) {
      var _ = Await.answer(lock.unlock(), "leaving the nodes that serve targets");
    }
  }
}
