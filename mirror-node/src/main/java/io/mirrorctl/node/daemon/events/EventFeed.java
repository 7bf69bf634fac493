package io.mirrorctl.node.daemon.events;

import io.mirrorctl.node.daemon.EventKind;
import io.mirrorctl.node.daemon.NodeEvent;
import io.mirrorctl.node.daemon.Severity;
import java.io.Closeable;
import java.lang.System.Logger.Level;
import java.time.Instant;
import java.time.InstantSource;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.ArrayBlockingQueue;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.Executor;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.Consumer;

/**
 * The feed that delivers a node's events to all listeners. Publishing never blocks. A listener that
 * is too slow misses events, and is notified of the number of dropped events.
 */
public final class EventFeed implements AutoCloseable {
  private static final System.Logger LOG = System.getLogger(EventFeed.class.getName());

  /**
   * The name of the logger that records when incidents begin, change and end. The INFO lines of
   * this logger are shown by default.
   */
  public static final String INCIDENT_LOG = "io.mirrorctl.incidents";

  private static final System.Logger INCIDENTS = System.getLogger(INCIDENT_LOG);
  private static final int MAX_QUEUED = 4096;
  private static final int POLL_MILLIS = 500;
  private static final int MAX_HISTORY = 100;

  private final InstantSource clock;
  private final List<Subscription> subscriptions = new CopyOnWriteArrayList<>();

  /** The most recent events, with the newest last. Guarded by itself. */
  private final Deque<NodeEvent> history = new ArrayDeque<>();

  public EventFeed(InstantSource clock) {
    this.clock = clock;
  }

  public void publish(NodeEvent event) {
    synchronized (history) {
      if (history.size() == MAX_HISTORY) {
        history.removeFirst();
      }
      history.addLast(event);
    }
    subscriptions.forEach(subscription -> subscription.offer(event));
  }

  /**
   * Publishes an event and logs it. If {@code level} is INFO and the event belongs in the incident
   * log, the event is written there. Otherwise it is written to {@code log}, the log of the
   * reporting component.
   */
  public void publish(NodeEvent event, System.Logger log, Level level) {
    System.Logger target = level == Level.INFO && belongsInIncidentLog(event) ? INCIDENTS : log;
    target.log(level, "{0}: {1}", event.event(), event.sentence());
    publish(event);
  }

  /**
   * Returns whether an event belongs in the incident log. I/O pauses are excluded, because every
   * membership change pauses I/O briefly. A long I/O pause is still logged, because it is reported
   * as a problem.
   */
  private static boolean belongsInIncidentLog(NodeEvent event) {
    return event.severity() != Severity.DEBUG
        && !EventKind.IO_HELD.matches(event)
        && !EventKind.IO_RESUMED.matches(event);
  }

  /** Returns the most recent events, newest first. */
  public List<NodeEvent> recentEvents() {
    synchronized (history) {
      return List.copyOf(history.reversed());
    }
  }

  /** Returns the timestamp for a new event. */
  public Instant now() {
    return clock.instant();
  }

  public Subscription subscribe() {
    Subscription subscription = new Subscription();
    subscriptions.add(subscription);
    return subscription;
  }

  /**
   * Calls a listener for each future event, in order, until the returned subscription or the feed
   * is closed.
   *
   * @param io the executor that provides a thread for the lifetime of the subscription
   */
  public Subscription listen(Consumer<NodeEvent> listener, Executor io) {
    Subscription subscription = subscribe();
    io.execute(() -> subscription.deliver(listener));
    return subscription;
  }

  /** Closes all subscriptions. Each subscription delivers its queued events before it ends. */
  @Override
  public void close() {
    subscriptions.forEach(Subscription::close);
  }

  /** A subscription to the feed. It receives every event that is published while it is open. */
  public final class Subscription implements Closeable {
    private final BlockingQueue<NodeEvent> queue = new ArrayBlockingQueue<>(MAX_QUEUED);
    private final AtomicLong droppedCount = new AtomicLong();
    private volatile boolean closed;

    private void offer(NodeEvent event) {
      if (!queue.offer(event)) {
        droppedCount.incrementAndGet();
      }
    }

    /** Returns the next event, waiting for at most the given time. */
    public Optional<NodeEvent> next(long millis) throws InterruptedException {
      NodeEvent event = queue.poll();
      if (event == null && droppedCount.get() > 0) {
        return Optional.of(NodeEvent.lost(clock.instant(), droppedCount.getAndSet(0)));
      }
      return Optional.ofNullable(event != null ? event : queue.poll(millis, TimeUnit.MILLISECONDS));
    }

    private void deliver(Consumer<NodeEvent> listener) {
      try {
        while (true) {
          boolean draining = closed;
          Optional<NodeEvent> event = next(draining ? 0 : POLL_MILLIS);
          if (event.isPresent()) {
            deliver(event.get(), listener);
          } else if (draining) {
            return;
          }
        }
      } catch (InterruptedException e) {
        Thread.currentThread().interrupt();
      }
    }

    private static void deliver(NodeEvent event, Consumer<NodeEvent> listener) {
      try {
        listener.accept(event);
      } catch (Throwable e) { // Languages such as Kotlin do not declare checked exceptions.
        LOG.log(
            Level.ERROR, "an event listener threw an exception for the event " + event.event(), e);
      }
      var _ = Thread.interrupted(); // The listener's interrupt status would end the delivery.
    }

    @Override
    public void close() {
      subscriptions.remove(this);
      closed = true;
    }
  }
}
