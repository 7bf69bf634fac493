package io.mirrorctl.cluster;

import io.mirrorctl.core.array.ArrayControl;
import io.mirrorctl.core.array.WritesInFlightException;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.IoLease;
import io.mirrorctl.core.block.LeasedDevice;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.BackgroundTasks;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.log.Slf4jLoggerBridge;
import io.mirrorctl.dlm.message.Answer;
import io.mirrorctl.dlm.message.ClusterMessage.NewDisk;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ConcurrentMap;
import java.util.concurrent.Future;

/**
 * Admits new disks into an array that this node is using. Every access to these disks requires a
 * valid lease. Before a disk is first used, dead nodes are fenced on it.
 *
 * <p>Threading: may be called from any thread except the event loop; methods block.
 */
final class NewDiskFencingGuard {
  private static final System.Logger LOG = Slf4jLoggerBridge.of(NewDiskFencingGuard.class);

  /**
   * The reason that a node gives for refusing a re-add while its earlier writes to the disk are
   * still in flight.
   */
  static final String WRITES_IN_FLIGHT = "old writes to it have not returned";

  /** The maximum time to wait for a disk search, during which the whole array is stalled. */
  private static final Duration SEARCH_TIMEOUT = Duration.ofSeconds(1);

  /** How long the result of a disk search is kept, in case the requesting node asks again. */
  private static final Duration RESULT_RETENTION = Duration.ofMinutes(1);

  private final String array;
  private final Env env;
  private final IoLease lease;
  private final PeerAddedDiskFinder finder;

  /**
   * The disk searches that exceeded their timeout. Such a search is still running, or its result
   * has not been collected yet. The key is the disk's UUID.
   */
  private final ConcurrentMap<UUID, CompletableFuture<PeerAddedDiskFinder.Result>> searches =
      new ConcurrentHashMap<>();

  private volatile DiskServerNodeFencer fencer;

  /**
   * Creates the handler for the incoming disks of one array.
   *
   * @param array the name of the array on this node
   */
  NewDiskFencingGuard(String array, IoLease lease, PeerAddedDiskFinder finder, Env env) {
    this.array = array;
    this.env = env;
    this.lease = lease;
    this.finder = finder;
  }

  /**
   * Sets the object that fences dead nodes on the array's disks. Must be called before the first
   * disk is admitted.
   */
  void setFencer(DiskServerNodeFencer newFencer) {
    fencer = newFencer;
  }

  /**
   * Wraps a disk so that every access requires a valid lease. Once the wrapper is closed, dead
   * nodes are no longer fenced on this disk.
   */
  LeasedDevice withLease(BlockDevice disk) {
    return new LeasedDevice(
        disk,
        lease,
        closed -> {
          if (fencer != null) {
            fencer.unregister(closed);
          }
        });
  }

  /** An action that adds a disk to the array. When the action returns, the array owns the disk. */
  interface DiskConsumer {
    void accept(LeasedDevice disk) throws IOException;
  }

  /** Hands a disk over to the array. If the action throws, the disk still belongs to the caller. */
  void admit(BlockDevice disk, DiskConsumer consumer) throws IOException {
    LeasedDevice leased = withLease(disk);
    fencer.registerAndFence(leased);
    boolean taken = false;
    try {
      consumer.accept(leased);
      taken = true;
    } finally {
      if (!taken) {
        fencer.unregister(leased);
      }
    }
  }

  /**
   * Finds the disk that another node is about to add to the array, and returns the reply to send to
   * that node.
   */
  Answer find(ArrayControl control, UUID device, int number, String disk) {
    try {
      if (control.reach(number, device)) {
        return new Answer.Accepted();
      }
      return switch (search(new PeerAddedDiskFinder.Announcement(array, device, disk))) {
        case PeerAddedDiskFinder.Found(var found) -> {
          attach(control, device, number, found);
          yield new Answer.Accepted();
        }
        case PeerAddedDiskFinder.NotFound() -> Answer.refused(NewDisk.NOT_FOUND);
        case PeerAddedDiskFinder.Missing() -> Answer.refused("the disk is missing on that node");
      };
    } catch (IOException e) {
      LOG.log(Level.WARNING, "{0}: member {1} cannot be added: {2}", array, number, e.getMessage());
      return Answer.refused(
          e.getCause() instanceof WritesInFlightException
              ? WRITES_IN_FLIGHT
              : "cannot use member " + number);
    }
  }

  /**
   * Searches for a disk. The timeout is short, because all nodes wait for the search. A search that
   * exceeds the timeout continues in the background. If the search finishes late, the node that is
   * adding the disk receives the result with its next request.
   */
  private PeerAddedDiskFinder.Result search(PeerAddedDiskFinder.Announcement announcement)
      throws IOException {
    UUID device = announcement.device();
    CompletableFuture<PeerAddedDiskFinder.Result> search =
        searches.computeIfAbsent(
            device, _ -> Await.start(env.io(), () -> finder.find(announcement)));
    CompletableFuture<PeerAddedDiskFinder.Result> inTime = search.copy();
    Future<?> timeoutTask =
        env.after(SEARCH_TIMEOUT, () -> inTime.complete(new PeerAddedDiskFinder.NotFound()));
    PeerAddedDiskFinder.Result found;
    try {
      found = Await.uninterruptibly(inTime, "looking for " + announcement.disk());
    } finally {
      timeoutTask.cancel(false);
      if (search.isCompletedExceptionally()) {
        searches.remove(device, search);
      }
    }
    if (search.isDone()) { // The thread that removes the search from the map owns its result.
      return searches.remove(device, search)
          ? Await.uninterruptibly(search, "looking for " + announcement.disk())
          : new PeerAddedDiskFinder.NotFound();
    }
    Future<?> _ =
        env.after(
            RESULT_RETENTION, () -> env.ioOrHere().execute(() -> discardResult(device, search)));
    return found;
  }

  /**
   * Discards the result of a search if the node that is adding the disk has not collected the
   * result.
   */
  private void discardResult(UUID device, CompletableFuture<PeerAddedDiskFinder.Result> search) {
    if (searches.remove(device, search)) {
      BackgroundTasks.onSuccess(search, this::close);
    }
  }

  private void close(PeerAddedDiskFinder.Result late) {
    if (late instanceof PeerAddedDiskFinder.Found(var found)) {
      try {
        found.close();
      } catch (IOException e) {
        LOG.log(Level.INFO, "{0}: cannot close {1}: {2}", array, found.name(), e.getMessage());
      }
    }
  }

  private void attach(ArrayControl control, UUID device, int number, BlockDevice found)
      throws IOException {
    boolean attached = false;
    try {
      admit(found, leased -> control.attach(number, device, leased));
      attached = true;
    } finally {
      if (!attached) {
        found.close();
      }
    }
  }
}
