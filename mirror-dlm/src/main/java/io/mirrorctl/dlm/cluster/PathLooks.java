package io.mirrorctl.dlm.cluster;

import com.google.common.collect.Maps;
import io.mirrorctl.core.array.ArrayControl;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.cluster.Probes.Reach;
import io.mirrorctl.dlm.log.DlmLogger;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import java.util.concurrent.RejectedExecutionException;

/**
 * Finds out why no in-sync member could do what a client asked here: if it is this node that has
 * lost its paths, it gives up the array. If the members hang here, that takes until all requests
 * have returned, and the node halts after 35 s.
 *
 * <p>Threading: any thread.
 */
final class PathLooks {
  private static final System.Logger LOG = DlmLogger.of(PathLooks.class);

  /** What a look has found that did not reach each member is good for so long. */
  private static final Duration KNOWN = Duration.ofSeconds(2);

  /** An answer of the others may be long in coming, if one of them is dead and not fenced yet. */
  private static final Duration LIMIT = Duration.ofSeconds(15);

  private static final long REPEATED_MILLIS = Duration.ofMinutes(1).toMillis();

  private static final Reach AT_ONCE = new Reach.Reached(true);

  private final Slots slots;
  private final Token token;
  private final Inbox inbox;
  private final DiskPaths paths;
  private final Env env;

  /** The look that has not begun; guarded by this. */
  private Optional<CompletableFuture<Outlook>> next = Optional.empty();

  /** Whether one is under way; guarded by this. */
  private boolean busy;

  /** The answer to what fails now, if it is known; guarded by this. */
  private Optional<Outlook> known = Optional.empty();

  /** When requests were first to be repeated as disks were back, of late; guarded by this. */
  private long repeatedSince;

  /** When they last were; guarded by this. */
  private long repeatedLast;

  PathLooks(Slots slots, Token token, Inbox inbox, DiskPaths paths, Env env) {
    this.slots = slots;
    this.token = token;
    this.inbox = inbox;
    this.paths = paths;
    this.env = env;
    this.repeatedLast = env.millis() - REPEATED_MILLIS;
  }

  /** Whether this node gives up the array, or has. */
  boolean isLost() {
    return paths.isLost();
  }

  /** Returns the outlook for what failed before this call. */
  CompletableFuture<Outlook> look() {
    if (!paths.areChecked() || isLost()) {
      return CompletableFuture.completedFuture(isLost() ? Outlook.ELSEWHERE : Outlook.NOBODY);
    }
    CompletableFuture<Outlook> answer = begun().copy();
    Future<?> limit =
        env.after(
            LIMIT,
            () -> {
              overdue();
              answer.complete(Outlook.AGAIN);
            });
    return answer.whenComplete((_, _) -> limit.cancel(false));
  }

  private synchronized CompletableFuture<Outlook> begun() {
    if (known.isPresent()) {
      return CompletableFuture.completedFuture(known.get());
    }
    CompletableFuture<Outlook> look = next.orElseGet(CompletableFuture::new);
    next = Optional.of(look);
    if (!busy) {
      begin();
    }
    return look;
  }

  /** Until the others answer, nobody waits for them any more. */
  private synchronized void overdue() {
    if (busy) {
      known = Optional.of(Outlook.AGAIN);
    }
  }

  /** Lock held. */
  private void begin() {
    busy = true;
    try {
      env.io().execute(this::run);
    } catch (RejectedExecutionException | OutOfMemoryError noThread) {
      LOG.log(Level.WARNING, "looking at the members: {0}", noThread.toString());
      busy = false;
      take().complete(Outlook.AGAIN);
    }
  }

  private synchronized CompletableFuture<Outlook> take() {
    CompletableFuture<Outlook> look = next.orElseThrow();
    next = Optional.empty();
    return look;
  }

  private void run() {
    CompletableFuture<Outlook> look = take();
    Optional<Outlook> found = Optional.empty();
    try {
      found = lookAtMembers();
    } catch (IOException | RuntimeException | OutOfMemoryError e) {
      LOG.log(Level.WARNING, "looking at the members: {0}", e.toString());
      found = Optional.of(Outlook.AGAIN);
    } finally {
      Optional<Outlook> told = isLost() ? Optional.of(Outlook.ELSEWHERE) : found;
      look.complete(told.orElse(Outlook.NOBODY));
      ended(told).ifPresent(later -> later.complete(told.orElseThrow()));
    }
  }

  /** Answers with the look that is not needed any more, if there is one. */
  private synchronized Optional<CompletableFuture<Outlook>> ended(Optional<Outlook> told) {
    busy = false;
    known = told;
    if (told.isPresent()) {
      Future<?> _ = env.after(KNOWN, this::forget);
      return next.map(_ -> take());
    }
    if (next.isPresent()) {
      begin();
    }
    return Optional.empty();
  }

  private synchronized void forget() {
    known = Optional.empty();
  }

  /** Empty if each is reached at once. */
  private Optional<Outlook> lookAtMembers() throws IOException {
    Optional<ArrayControl> array = inbox.control();
    Map<Integer, Reach> found = array.isEmpty() ? Map.of() : paths.reach(array.get());
    Set<Integer> away = Maps.filterValues(found, reach -> !reach.equals(AT_ONCE)).keySet();
    if (away.isEmpty()) {
      return Optional.empty();
    }
    Set<Integer> unreached = DiskPaths.unreached(found);
    Set<Integer> gone =
        unreached.isEmpty() || slots.members().isEmpty() ? unreached : reachedByNobody(unreached);
    if (!array.get().canDoWithout(gone)) {
      return Optional.of(Outlook.LATER);
    }
    boolean isAnyBack = !gone.containsAll(away);
    return Optional.of(isAnyBack && mayRepeat() ? Outlook.AGAIN : Outlook.NOBODY);
  }

  /**
   * Whether clients are to repeat what failed while disks were away for a moment. A request that is
   * the reason for that would be repeated for ever: it fails after a minute. What fails a minute
   * after the last that was to be repeated has another reason.
   */
  private synchronized boolean mayRepeat() {
    long now = env.millis();
    if (now - repeatedLast >= REPEATED_MILLIS) {
      repeatedSince = now;
    }
    boolean may = now - repeatedSince < REPEATED_MILLIS;
    if (may) {
      repeatedLast = now;
    }
    return may;
  }

  /**
   * Asks the others.
   *
   * @param unreached the answer if there are none any more
   */
  private Set<Integer> reachedByNobody(Set<Integer> unreached) throws IOException {
    try (Token.Held held = token.takeAlone()) {
      return held.others().isEmpty() ? unreached : paths.check(held, inbox.control(), Set.of());
    }
  }

  /** Which nodes may be able to do what has failed on this node. */
  enum Outlook {
    /** Nobody: the disks have answered, and refuse it. */
    NOBODY,
    /** Any node, when the disks are back: none of those with all data is reached now. */
    LATER,
    /** This node or another: the paths were lost for a moment, or it could not be found out. */
    AGAIN,
    /** Another node, which goes on with the array; this one does not. */
    ELSEWHERE
  }
}
