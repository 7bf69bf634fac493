package io.mirrorctl.core.resync;

import io.mirrorctl.core.array.ClusterPort.Permit;
import io.mirrorctl.core.array.ClusterPort.Window;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.function.LongSupplier;

/**
 * Notifies the other nodes of each resync window as a sync action advances through the array. A
 * resync window is the range that this node is copying, and other nodes do not write in it
 * (docs/decisions.md, decision 9). While the current window is being copied, the next window is
 * announced in advance.
 *
 * <p>Contract: other nodes do not write in the ranges that {@link #enter} returns, until the next
 * call to the announcer. This guarantee holds even if the attempt to announce the window in advance
 * failed or covered different ranges. As soon as this node starts to copy one window, a background
 * task announces the next one. Any further announcement waits for that background task, so at most
 * one announcement is in flight.
 *
 * <p>Threading: confined to one thread.
 */
sealed interface ResyncWindowAnnouncer {

  /** The ranges that will be copied, as far as they are currently known. */
  @FunctionalInterface
  interface Lookahead {
    /**
     * Returns the first contiguous range at or after {@code from}. The range's length is limited to
     * roughly {@code sectors}.
     */
    Optional<SectorRange> nextRange(long from, long sectors);
  }

  /**
   * Waits until the other nodes have stopped writing to the first range of the batch, and possibly
   * to further ranges.
   *
   * @param batch the ranges to copy next, in ascending order
   * @return the leading ranges of the batch that may be copied now
   */
  List<SectorRange> enter(List<SectorRange> batch) throws IOException;

  /**
   * Prepares for a pause that the rate limiter requires, and returns how long to pause. After the
   * pause, copying continues at {@code position}. The resync window is released before a pause, so
   * that it does not block other nodes' writes while nothing is being copied.
   */
  long prepareToPause(long nanos, long position) throws IOException;

  /**
   * Releases this node's resync windows, so that the other nodes can write to those ranges again.
   * Called when copying has ended or is suspended.
   */
  void leave() throws IOException;

  /** The implementation for an array that one node uses exclusively. */
  record None() implements ResyncWindowAnnouncer {
    @Override
    public List<SectorRange> enter(List<SectorRange> batch) {
      return batch;
    }

    @Override
    public long prepareToPause(long nanos, long position) {
      return nanos;
    }

    @Override
    public void leave() {}
  }

  /** The announcer for an array that is shared with other nodes. */
  final class Clustered implements ResyncWindowAnnouncer {
    /**
     * The minimum length of a throttling pause. Shorter pauses are skipped, because each pause
     * costs an extra announcement.
     */
    static final long MIN_PAUSE_NANOS = TimeUnit.MILLISECONDS.toNanos(50);

    private final Permit permit;
    private final Lookahead lookahead;
    private final LongSupplier minSectors;
    private final Env env;
    private final ResyncWindowSizer sizer = new ResyncWindowSizer();

    /**
     * The resync windows in the most recent announcement to other nodes. That announcement may
     * still be in flight.
     */
    private List<Window> announced = List.of();

    /** The windows that all nodes have acknowledged. */
    private List<Window> acknowledged = List.of();

    /**
     * The resync window that this node is currently copying, if any. It is always an element of
     * {@link #acknowledged}.
     */
    private Optional<Window> current = Optional.empty();

    private long enteredAt;
    private long copiedSectors;

    /** Whether each resync window follows the previous one without a pause. */
    private boolean consecutive = true;

    /**
     * The announcement in flight, or null if there is none. The future's result is the duration of
     * the announcement in nanoseconds.
     */
    private CompletableFuture<Long> pendingAnnouncement;

    /** Whether the previous window delayed writes for longer than the sizer intends. */
    private boolean wasSlow;

    /**
     * Creates an announcer.
     *
     * @param minSectors supplies the size below which windows must not shrink at present
     */
    Clustered(Permit permit, Lookahead lookahead, LongSupplier minSectors, Env env) {
      this.minSectors = minSectors;
      this.permit = permit;
      this.lookahead = lookahead;
      this.env = env;
    }

    @Override
    public List<SectorRange> enter(List<SectorRange> batch) throws IOException {
      SectorRange first = batch.getFirst();
      if (!isInCurrentWindow(first)
          || env.ticker().read() - enteredAt > ResyncWindowSizer.MAX_WRITE_DELAY_NANOS) {
        advanceWindow(batch);
      }
      Window window = current.orElseThrow();
      List<SectorRange> inside = batch.stream().takeWhile(window::holds).toList();
      copiedSectors += SyncThread.totalSectors(inside);
      return inside;
    }

    private boolean isInCurrentWindow(SectorRange range) {
      return current.filter(window -> window.holds(range)).isPresent();
    }

    private void advanceWindow(List<SectorRange> batch) throws IOException {
      SectorRange first = batch.getFirst();
      boolean hadWindow = current.isPresent();
      boolean overdue = isInCurrentWindow(first);
      endCurrent();
      awaitAnnounced();
      Optional<Window> preannounced =
          acknowledged.stream().filter(window -> !overdue && window.holds(first)).findFirst();
      if (preannounced.isPresent()) {
        current = preannounced;
      } else {
        Window next =
            planWindow(first.start())
                .filter(window -> window.holds(first))
                .orElseGet(() -> Window.of(new SectorRange(first.start(), batch.getLast().end())));
        announce(List.of(next));
        awaitAnnounced();
        current = Optional.of(next);
      }
      consecutive |= hadWindow;
      enteredAt = env.ticker().read();
      announceAhead();
    }

    /** Announces the next window in advance, and releases the previously copied window. */
    private void announceAhead() {
      Window window = current.orElseThrow();
      List<Window> windows = new ArrayList<>(List.of(window));
      // Announcing an enlarged window in advance would double a delay that is already long.
      boolean isEnlarged = wasSlow && minSectors.getAsLong() > sizer.sectors();
      if (consecutive && !isEnlarged) {
        planWindow(window.range().end()).ifPresent(windows::add);
      }
      if (!windows.equals(announced)) {
        announce(windows);
      }
    }

    private Optional<Window> planWindow(long from) {
      List<SectorRange> parts = new ArrayList<>();
      long at = from;
      long end = Long.MAX_VALUE;
      long left =
          Math.min(Math.max(sizer.sectors(), minSectors.getAsLong()), permit.windowSectors());
      while (left > 0 && at < end) {
        Optional<SectorRange> next = lookahead.nextRange(at, left);
        if (next.isEmpty() || next.get().start() >= end) {
          break;
        }
        if (parts.isEmpty()) {
          end = next.get().start() + permit.windowSectors();
        }
        boolean adjoins = !parts.isEmpty() && parts.getLast().end() == next.get().start();
        long start = adjoins ? parts.removeLast().start() : next.get().start();
        parts.add(new SectorRange(start, next.get().end()));
        left -= next.get().length();
        at = next.get().end();
      }
      return parts.isEmpty() ? Optional.empty() : Optional.of(new Window(parts));
    }

    private void announce(List<Window> windows) {
      announced = List.copyOf(windows);
      acknowledged = List.of();
      pendingAnnouncement =
          Await.start(
              env.ioOrHere(),
              () -> {
                long startNanos = env.ticker().read();
                permit.announce(windows);
                return env.ticker().read() - startNanos;
              });
    }

    private void awaitAnnounced() throws IOException {
      CompletableFuture<Long> last = pendingAnnouncement;
      pendingAnnouncement = null;
      if (last == null) {
        return;
      }
      sizer.recordAnnouncement(Await.join(last));
      acknowledged = announced;
    }

    private void endCurrent() {
      if (current.isPresent()) {
        long nanos = env.ticker().read() - enteredAt;
        sizer.recordCopy(copiedSectors, nanos);
        wasSlow = nanos > ResyncWindowSizer.MAX_WRITE_DELAY_NANOS;
      }
      current = Optional.empty();
      copiedSectors = 0;
    }

    @Override
    public long prepareToPause(long nanos, long position) throws IOException {
      if (nanos < MIN_PAUSE_NANOS
          || lookahead.nextRange(position, 1).filter(this::isInCurrentWindow).isPresent()) {
        return 0; // The rate limiter adds the skipped time to a later pause.
      }
      leave();
      return nanos;
    }

    @Override
    public void leave() throws IOException {
      endCurrent();
      consecutive = false;
      try {
        awaitAnnounced();
      } finally {
        if (!announced.isEmpty()) {
          announced = List.of();
          acknowledged = List.of();
          permit.announce(List.of());
        }
      }
    }
  }
}
