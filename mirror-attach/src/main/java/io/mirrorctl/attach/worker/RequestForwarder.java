package io.mirrorctl.attach.worker;

import static java.util.Objects.requireNonNull;

import com.google.common.collect.Comparators;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.client.NonBlockingNbdConnection;
import java.io.IOException;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.HashSet;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Queue;
import java.util.Set;
import org.jspecify.annotations.Nullable;

/**
 * The I/O path of an attached device. This class forwards the kernel's requests to the current node
 * and handles failed requests.
 *
 * <p>Requests wait until a connection is available. All unflushed writes, discards and zeroing
 * requests are replayed on each new connection. Replaying is safe because a node verifies two
 * conditions before it accepts the connection (see {@link
 * io.mirrorctl.nbd.ExclusiveClientAttachLock}). First, this client's earlier connections must have
 * no requests in flight. Second, the array must not have been written by another client since this
 * client was last connected.
 *
 * <p>On a shared attachment, other hosts do write to the array. Every change is therefore sent with
 * FUA, and leaves the log before the kernel gets its reply. Nothing that was acknowledged is then
 * replayed or copied into a read, and a flush has nothing to do. Unanswered changes are sent again,
 * because their application still holds its lock on those blocks, but only until the {@link
 * IoDeadline}.
 *
 * <p>A request fails if a node answers it with an error, or if a node has refused this client
 * permanently. A node reports a transient fault by ending the connection instead; see {@link
 * StallPolicy}.
 *
 * <p>Threading: one thread. No method blocks.
 */
final class RequestForwarder {
  private static final System.Logger LOG = System.getLogger(RequestForwarder.class.getName());

  private static final int MAX_IN_FLIGHT = 128;
  private static final int MAX_BYTES_IN_FLIGHT = 8 << 20;

  /**
   * The size in bytes at which a batch of requests is sent to the node. The node can start to
   * execute one batch while more requests are still arriving.
   */
  private static final int BATCH_BYTES = 1 << 20;

  private static final long RETRY_DELAY_MILLIS = 500;

  /** The time for which a replayed write is retried while the array refuses it. */
  private static final long RETRY_TIMEOUT_MILLIS = 60_000;

  /**
   * The time for which a node's reply proves that this host still holds the array. It is well below
   * the time that another host must wait before it can attach the array.
   */
  private static final long CONFIRMATION_MILLIS = 10_000;

  private final RequestLog log;
  private final KernelBlockRequestChannel kernel;
  private final Env env;
  private final KernelReplyQueue replies;
  private final UnflushedWriteQueue changes;
  private final RequestLogResizer resizer;
  private final SyncedWritePredictor predictor = new SyncedWritePredictor();
  private final FlushCoordinator flushes;

  /** The deadline of a shared attachment, or null for an exclusive one. */
  private final @Nullable IoDeadline deadline;

  private final Queue<KernelRequest> queued = new ArrayDeque<>();
  private final Set<KernelRequest> inFlight = new LinkedHashSet<>();
  private final List<KernelRequest> delayed = new ArrayList<>();
  private final Set<KernelRequest> awaitingSpace = new HashSet<>();

  private @Nullable NodeConnection node;
  private @Nullable KernelRequest incoming;
  private KernelBlockRequestChannel.ReceiveResult lastReceiveResult =
      KernelBlockRequestChannel.ReceiveResult.REQUEST;
  private int bytesInFlight;
  private long retryAtMillis;
  private long reclaimAtMillis = Long.MIN_VALUE;
  private long arrayBytes;

  /** The time until which a read may be answered from the request log alone. */
  private long confirmedUntilMillis = Long.MIN_VALUE;

  /**
   * Creates the data path and recovers any requests that the previous worker left in the request
   * log.
   */
  RequestForwarder(RequestLog log, KernelBlockRequestChannel kernel, int nodes, Env env) {
    this.log = log;
    this.kernel = kernel;
    this.env = env;
    this.replies = new KernelReplyQueue(log, kernel);
    this.changes = new UnflushedWriteQueue(log, replies, queued::add);
    List<KernelRequest> recovered = log.recover();
    this.resizer = new RequestLogResizer(log, env);
    this.flushes = new FlushCoordinator(changes, resizer, predictor, nodes, env);
    this.deadline = log.isShared() ? new IoDeadline(log, env) : null;
    this.arrayBytes = log.deviceBytes();
    recovered.forEach(this::recover);
  }

  /**
   * Sets the action that makes the I/O thread call {@link #advance}. Another thread runs the action
   * after it has resized the request log, but never after the log has been closed.
   */
  void setWakeUp(Runnable wakeUp) {
    resizer.setWakeUp(wakeUp);
  }

  private void recover(KernelRequest request) {
    switch (request.state) {
      case FREE -> {}
      case RECEIVING -> incoming = request;
      case PENDING -> accept(request);
      case ACKNOWLEDGING -> {
        changes.add(request);
        replies.recover(request);
      }
      case ACKNOWLEDGED -> changes.add(request);
      case REPLYING -> replies.recover(request);
    }
  }

  /**
   * Sends pending replies, receives new requests from the kernel, and starts as many requests as
   * the limits allow.
   *
   * @param readable whether the kernel may have new requests
   * @throws DeviceException if the caller must close the connection and call {@link
   *     #onDisconnected}; an {@link IoDeadline.ExpiredException} can also occur without one
   */
  void advance(boolean readable) throws DeviceException {
    replies.send();
    resizeLog();
    if (lastReceiveResult != KernelBlockRequestChannel.ReceiveResult.CLOSED
        && (readable
            || lastReceiveResult != KernelBlockRequestChannel.ReceiveResult.NOTHING
            || (deadline != null && deadline.isKernelCheckDue()))) {
      receiveBatch();
    }
    if (log.isRevoked()) {
      flushes.failAll();
      while (!queued.isEmpty()) {
        fail(queued.remove());
      }
      return;
    }
    if (deadline != null) {
      deadline.check(changes.oldest());
      if (node != null) {
        deadline.keepInContact(node);
      }
    }
    if (!delayed.isEmpty() && env.millis() >= retryAtMillis) {
      queued.addAll(delayed);
      delayed.clear();
    }
    if (lastReceiveResult == KernelBlockRequestChannel.ReceiveResult.NO_ROOM) {
      resizer.onNoRoom();
      reclaimLogSpace();
    }
    flushes.dispatch(node);
    while (node != null
        && !queued.isEmpty()
        && inFlight.size() < MAX_IN_FLIGHT
        && bytesInFlight < MAX_BYTES_IN_FLIGHT) {
      start(queued.remove());
    }
  }

  private void resizeLog() {
    resizer.finishResize();
    if (resizer.review()) {
      flushes.requestInBackground();
    }
    if (resizer.isWaitingToShrink() && (incoming == null || !kernel.isReceiveStarted(incoming))) {
      if (incoming != null) { // The empty slot might be in the part that will be freed.
        log.transition(incoming, KernelRequest.State.FREE);
        incoming = null;
      }
      resizer.tryShrink();
    }
  }

  private void receiveBatch() {
    int bytes = 0;
    long startMillis = deadline == null ? 0 : env.millis();
    while (bytes < BATCH_BYTES) {
      if (incoming == null) {
        incoming = log.allocate();
      }
      if (incoming == null) {
        lastReceiveResult = KernelBlockRequestChannel.ReceiveResult.NO_ROOM;
        return;
      }
      lastReceiveResult = kernel.receive(incoming);
      if (lastReceiveResult != KernelBlockRequestChannel.ReceiveResult.REQUEST) {
        if (deadline != null
            && lastReceiveResult == KernelBlockRequestChannel.ReceiveResult.NOTHING
            && !kernel.isReceiveStarted(incoming)) {
          deadline.onKernelEmpty(startMillis);
        }
        return;
      }
      if (deadline != null) {
        deadline.onFetched(incoming, startMillis);
      }
      bytes += incoming.dataBytes();
      log.commit(incoming);
      resizer.onReceived(incoming);
      if (incoming.kind == KernelRequest.Kind.WRITE
          && incoming.page > resizer.targetCapacity() / 4 * 3) {
        // Gaps can make writes reach the reserve before the log is half full.
        flushes.requestInBackground();
      }
      accept(incoming);
      incoming = null;
    }
  }

  private void accept(KernelRequest request) {
    if (request.kind == KernelRequest.Kind.FLUSH) {
      predictor.onFlushRequested();
      flush(success -> replies.finish(request, success));
    } else if (request.length == 0 || request.length > log.deviceBytes() - request.offset) {
      replies.finish(request, request.length == 0);
    } else if (request.modifiesData()) {
      request.flushExpected = predictor.onChange() && request.kind == KernelRequest.Kind.WRITE;
      changes.add(request);
    } else {
      queued.add(request);
    }
  }

  /**
   * Requests a flush to free space in the request log. This flush is needed when the log is less
   * than half full but too fragmented for the next request.
   */
  private void reclaimLogSpace() {
    boolean idle = inFlight.isEmpty() && queued.isEmpty() && !flushes.isRequested();
    if (idle && !changes.isEmpty() && env.millis() >= reclaimAtMillis) {
      flush(success -> reclaimAtMillis = env.millis() + (success ? 0 : RETRY_DELAY_MILLIS));
    }
  }

  private void start(KernelRequest request) {
    if (request.modifiesData() && !changes.tryStart(request)) {
      return;
    }
    request.progress = KernelRequest.Progress.IN_FLIGHT;
    request.durable =
        log.isShared()
            ? request.modifiesData()
            : request.flushExpected
                && requireNonNull(node).supportsDurableWrites()
                && changes.allowsDurableWrite(request);
    request.flushExpected = false;
    request.completedBytes = 0;
    request.generation = changes.generation();
    inFlight.add(request);
    bytesInFlight += request.dataBytes();
    sendNextPart(request);
  }

  private void sendNextPart(KernelRequest request) {
    long now = env.millis();
    long end =
        request.modifiesData() || needsConfirmation(request, now)
            ? request.end()
            : skipLoggedData(request);
    long offset = request.offset + request.completedBytes;
    if (offset == request.end()) {
      onSuccess(request);
      return;
    }
    int length = (int) Math.min(end - offset, requireNonNull(node).maxRequestBytes());
    NonBlockingNbdConnection.Completion completion =
        error -> {
          if (deadline != null) {
            deadline.onAnswered(now);
          }
          if (error == null) {
            confirmedUntilMillis = Math.max(confirmedUntilMillis, now + CONFIRMATION_MILLIS);
            request.completedBytes += length;
            sendNextPart(request);
          } else {
            onError(request, error);
          }
        };
    request.sentMillis = now;
    switch (request.kind) {
      case READ -> node.read(offset, log.data(request, offset, length), completion);
      case WRITE ->
          node.write(offset, log.data(request, offset, length), request.durable, completion);
      default ->
          node.writeZeroes(offset, length, keepsAllocated(request), request.durable, completion);
    }
  }

  private static boolean keepsAllocated(KernelRequest request) {
    return request.kind == KernelRequest.Kind.ZERO;
  }

  /**
   * Returns whether a read must go to the node even if the request log has all its data. A
   * connection can look intact although another host has long since attached the array.
   */
  private boolean needsConfirmation(KernelRequest read, long nowMillis) {
    return read.completedBytes == 0 && !read.gapsOnly && nowMillis >= confirmedUntilMillis;
  }

  /**
   * Copies the data of earlier writes from the request log into a read's buffer, and advances the
   * read's position to the next byte that those writes do not cover. Returns the end offset of the
   * next range that must be read from the node.
   */
  private long skipLoggedData(KernelRequest read) {
    List<KernelRequest> writes = changes.overlay(read);
    if (writes.size() > 1) {
      writes.sort(Comparator.comparingLong(write -> write.offset));
    }
    for (KernelRequest write : writes) {
      if (write.offset > read.offset + read.completedBytes) {
        return read.gapsOnly ? write.offset : read.end();
      }
      read.completedBytes = Math.clamp(write.end() - read.offset, read.completedBytes, read.length);
    }
    return read.end();
  }

  private void endAttempt(KernelRequest request) {
    inFlight.remove(request);
    awaitingSpace.remove(request);
    bytesInFlight -= request.dataBytes();
    request.progress = KernelRequest.Progress.QUEUED;
  }

  private void onSuccess(KernelRequest request) {
    endAttempt(request);
    if (request.durable) {
      predictor.onSynced(env.millis() - request.sentMillis);
      changes.onDurable(request);
    } else if (request.modifiesData()) {
      changes.onApplied(request);
    } else if (request.generation != changes.generation()) {
      queued.add(request);
    } else {
      replies.finish(request, true);
    }
  }

  private void onError(KernelRequest request, DeviceException error) {
    endAttempt(request);
    // NBD also reports a write beyond the end of a shrunken array as ENOSPC.
    if (error.failure() == IoFailure.NO_SPACE && request.end() <= arrayBytes) {
      awaitingSpace.add(request);
      retryLater(request);
    } else if (request.durable && !log.isShared()) {
      // Perhaps only the sync has failed. A failed flush is retried on every node.
      queued.add(request);
    } else if (request.isAcknowledged()) {
      request.firstRefusalMillis = Math.min(request.firstRefusalMillis, env.millis());
      if (env.millis() - request.firstRefusalMillis < RETRY_TIMEOUT_MILLIS) {
        retryLater(request);
      } else {
        logAndFail(request, error);
      }
    } else if (!request.modifiesData()
        && !request.gapsOnly
        && !changes.overlay(request).isEmpty()) {
      request.gapsOnly = true;
      queued.add(request);
    } else {
      LOG.log(System.Logger.Level.DEBUG, "a request has failed", error);
      fail(request);
    }
  }

  private void retryLater(KernelRequest request) {
    if (delayed.isEmpty()) {
      retryAtMillis = env.millis() + RETRY_DELAY_MILLIS;
    }
    delayed.add(request);
  }

  private void logAndFail(KernelRequest request, IOException cause) {
    if (!request.isAcknowledged()) {
      LOG.log(
          System.Logger.Level.WARNING,
          "failing a request at byte {0,number,#}, which stalls on every connection; check the disks with mirrorctl status: {1}",
          request.offset,
          cause.getMessage());
    } else if (!changes.hasRefused()) {
      LOG.log(
          System.Logger.Level.ERROR,
          "flushes fail until the array accepts a replayed write; check its disks with mirrorctl status: {0}",
          cause.getMessage());
    }
    fail(request);
  }

  private void fail(KernelRequest request) {
    if (request.modifiesData()) {
      changes.onFailed(request);
    } else {
      replies.finish(request, false);
    }
  }

  void onConnected(NodeConnection connection) {
    node = connection;
  }

  /**
   * Handles a lost connection by queueing all requests to be sent again. The caller must ensure
   * that no more requests complete on the old connection.
   */
  void onDisconnected(IOException cause) {
    node = null;
    if (deadline != null) {
      deadline.onDisconnected();
    }
    boolean timedOut = DeviceException.kindOf(cause) == IoFailure.TIMEOUT;
    List<KernelRequest> hopeless = StallPolicy.onConnectionLost(inFlight, timedOut, env.millis());
    for (KernelRequest request : List.copyOf(inFlight)) {
      endAttempt(request);
      if (hopeless.contains(request)) {
        logAndFail(request, cause);
      } else {
        queued.add(request);
      }
    }
    if (timedOut && !flushes.isRequested()) {
      // Replaying the writes now could make the next connection time out as well.
      changes.deferReplay();
    }
    flushes.onDisconnected(timedOut);
    queued.addAll(delayed);
    delayed.clear();
    awaitingSpace.clear();
    // An outage does not count as time in which the array has refused a write.
    queued.forEach(request -> request.firstRefusalMillis = KernelRequest.NEVER);
    queued.removeIf(KernelRequest::modifiesData);
    changes.replay();
  }

  /**
   * Records the array's current size. The attached device grows with the array but never shrinks.
   */
  void onResized(long bytes) {
    arrayBytes = bytes;
    log.growTo(bytes);
  }

  /**
   * Reports the device's size to the kernel. The device's size is the largest size that the array
   * has had. This method must be called before the block device is resized.
   */
  void announceSize() throws IOException {
    kernel.growTo(log.deviceBytes());
  }

  void flush(FlushCoordinator.Waiter waiter) {
    flushes.request(waiter);
  }

  /** Returns the time that the node gets to answer the oldest request in flight. */
  Duration timeout() {
    return inFlight.stream().map(StallPolicy::timeout).reduce(flushes.timeout(), Comparators::max);
  }

  /** Returns the result of the last attempt to receive a request. */
  KernelBlockRequestChannel.ReceiveResult lastReceiveResult() {
    return lastReceiveResult;
  }

  /** Returns whether no request or flush is in progress, so that no timeout can expire. */
  boolean isIdle() {
    return inFlight.isEmpty()
        && queued.isEmpty()
        && delayed.isEmpty()
        && flushes.isIdle()
        && replies.isEmpty()
        && lastReceiveResult != KernelBlockRequestChannel.ReceiveResult.NO_ROOM;
  }

  /** Returns the longest time that may pass until {@link #advance} is called again. */
  long maxSleepMillis() {
    return deadline == null ? Long.MAX_VALUE : deadline.maxSleepMillis();
  }

  boolean hasUnsentReplies() {
    return !replies.isEmpty();
  }

  boolean isOutOfSpace() {
    return !awaitingSpace.isEmpty() || flushes.isOutOfSpace();
  }
}
