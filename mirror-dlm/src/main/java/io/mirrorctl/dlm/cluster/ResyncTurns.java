package io.mirrorctl.dlm.cluster;

import io.mirrorctl.core.array.ClusterPort.Permit;
import io.mirrorctl.core.array.ClusterPort.Window;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.dlm.lock.Lock;
import io.mirrorctl.dlm.lock.LockMode;
import io.mirrorctl.dlm.lock.LockOutcome;
import io.mirrorctl.dlm.lock.LockRequest;
import io.mirrorctl.dlm.lock.Lockspace;
import io.mirrorctl.dlm.log.DlmLogger;
import io.mirrorctl.dlm.message.BroadcastChannel;
import io.mirrorctl.dlm.message.ClusterMessage;
import io.mirrorctl.dlm.message.ClusterMessage.ResyncFinished;
import io.mirrorctl.dlm.message.ClusterMessage.Resyncing;
import io.mirrorctl.dlm.message.ResyncWindows;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.ReentrantLock;

/**
 * This node's turns as the one that copies between members, and all know what is being copied
 * (docs/protocols/array.md, Copying). A resync holds the lock {@code resync} PW, a repair of a read
 * error EX: so the resyncing node learns that a repair waits from the mode that its lock blocks.
 *
 * <p>Threading: any thread but the loop's.
 */
final class ResyncTurns {
  private static final System.Logger LOG = DlmLogger.of(ResyncTurns.class);
  static final String RESOURCE = "resync";

  /** Of a window: 1 GiB, so that a granule of its mask is not more than 4 MiB. */
  private static final long MOST_SECTORS = (1L << 30) / SectorRange.SECTOR_BYTES;

  private enum Kind {
    RESYNC,
    CHECK,
    FILL,
    REPAIR;

    private LockRequest request() {
      return switch (this) {
        case RESYNC -> LockRequest.to(LockMode.PW);
        case CHECK -> LockRequest.to(LockMode.PW).noting(Copier.CHECKS);
        case FILL -> LockRequest.to(LockMode.PW).noting(Copier.FILLS);
        case REPAIR -> LockRequest.to(LockMode.EX);
      };
    }
  }

  private final Slots slots;
  private final BroadcastChannel channel;
  private final Lock lock;

  /** From NL all ask by conversions, which are served in their order and before new requests. */
  private final CompletableFuture<LockOutcome> first;

  /** What follows is guarded by it. */
  private final ReentrantLock local = new ReentrantLock();

  private final Condition changed = local.newCondition();
  private boolean taken;
  private boolean resyncWaits;
  private boolean stopped;

  /** Repairs of this node that wait for their turn. */
  private final AtomicInteger repairs = new AtomicInteger();

  /** A repair of another node waits. */
  private volatile boolean wanted;

  ResyncTurns(Lockspace lockspace, Slots slots, BroadcastChannel channel) {
    this.slots = slots;
    this.channel = channel;
    this.lock = lockspace.lock(RESOURCE, mode -> wanted |= mode == LockMode.EX);
    this.first = lock.convert(LockMode.NL);
  }

  /** Waits for a turn to resync or recover; repairs of this node go first. */
  Permit resync() throws IOException, InterruptedException {
    return turn(Kind.RESYNC);
  }

  /** The same, to scrub. */
  Permit check() throws IOException, InterruptedException {
    return turn(Kind.CHECK);
  }

  /** The same, to make checksums. */
  Permit fill() throws IOException, InterruptedException {
    return turn(Kind.FILL);
  }

  private Permit turn(Kind kind) throws IOException, InterruptedException {
    Optional<Permit> permit = Optional.empty();
    while (permit.isEmpty()) {
      local.lockInterruptibly();
      try {
        while (!stopped && (taken || repairs.get() > 0)) {
          changed.await();
        }
        take();
      } finally {
        local.unlock();
      }
      permit = ask(kind);
    }
    return permit.get();
  }

  /** Waits for a turn to repair. */
  Permit repair() throws IOException, InterruptedException {
    local.lockInterruptibly();
    try {
      repairs.incrementAndGet();
      try {
        if (resyncWaits) {
          lock.cancel();
        }
        while (!stopped && taken) {
          changed.await();
        }
        take();
      } finally {
        repairs.decrementAndGet();
        changed.signalAll();
      }
    } finally {
      local.unlock();
    }
    return ask(Kind.REPAIR).orElseThrow(() -> new IOException("the array is being stopped"));
  }

  /** Lock held. */
  private void take() throws IOException {
    if (stopped) {
      throw new IOException("the array is being stopped");
    }
    taken = true;
  }

  /** Empty if it was taken back. */
  private Optional<Permit> ask(Kind kind) throws IOException, InterruptedException {
    boolean begun = false;
    try {
      LockOutcome _ = Await.interruptibly(first, "waiting to copy");
      CompletableFuture<LockOutcome> asked = request(kind);
      try {
        LockOutcome outcome = Await.interruptibly(asked, "waiting to copy");
        begun = outcome instanceof LockOutcome.Granted;
        if (begun) {
          return Optional.of(new Turn(kind));
        }
        if (outcome instanceof LockOutcome.Cancelled) {
          return Optional.empty();
        }
        throw new IOException("no turn to copy: " + outcome);
      } catch (InterruptedException e) {
        lock.cancel();
        if (Await.done(asked, "waiting to copy") instanceof LockOutcome.Granted) {
          rest();
        }
        throw e;
      }
    } finally {
      asked(!begun);
    }
  }

  private CompletableFuture<LockOutcome> request(Kind kind) throws IOException {
    local.lock();
    try {
      if (stopped) {
        throw new IOException("the array is being stopped");
      }
      wanted = false;
      resyncWaits = kind != Kind.REPAIR;
      CompletableFuture<LockOutcome> asked = lock.convert(kind.request());
      if (resyncWaits && repairs.get() > 0) {
        lock.cancel();
      }
      return asked;
    } finally {
      local.unlock();
    }
  }

  private void asked(boolean givenBack) {
    local.lock();
    try {
      resyncWaits = false;
      taken &= !givenBack;
      changed.signalAll();
    } finally {
      local.unlock();
    }
  }

  /** Turns that are waited for, and all to come, end in an exception. */
  void stop() {
    local.lock();
    try {
      stopped = true;
      lock.cancel();
      changed.signalAll();
    } finally {
      local.unlock();
    }
  }

  private void rest() throws IOException {
    LockOutcome _ = Await.done(lock.convert(LockMode.NL), "ending a turn to copy");
  }

  private void tell(ClusterMessage message) throws IOException {
    var _ = Token.answers(message, channel.send(message).outcome());
  }

  /** One turn; used by one thread at a time, and closed when no announcement is under way. */
  private final class Turn implements Permit {
    private final Kind kind;
    private boolean told;
    private boolean over;

    private Turn(Kind kind) {
      this.kind = kind;
    }

    @Override
    public void announce(List<Window> windows) throws IOException {
      if (windows.isEmpty()) {
        finish();
        return;
      }
      told = true;
      slots.tell(new SlotBlock(true, windows.stream().map(Window::range).toList()));
      tell(new Resyncing(ResyncWindows.of(windows)));
    }

    private void finish() throws IOException {
      if (told) {
        slots.tell(new SlotBlock(true, List.of()));
        tell(new ResyncFinished());
        told = false;
      }
    }

    @Override
    public long windowSectors() {
      return MOST_SECTORS;
    }

    @Override
    public boolean isWanted() {
      return kind != Kind.REPAIR && (wanted || repairs.get() > 0);
    }

    @Override
    public void close() {
      if (over) {
        return;
      }
      over = true;
      try {
        finish();
        rest();
      } catch (IOException e) {
        // only if this node's part in the array is over: the others go by that
        LOG.log(Level.WARNING, "a turn to copy did not end as it should: {0}", e.getMessage());
      } finally {
        asked(true);
      }
    }
  }
}
