package io.mirrorctl.attach.worker;

import java.util.ArrayDeque;
import java.util.Deque;

/**
 * The queue of replies that have not been sent to the kernel yet. A worker stores each result in
 * the request log before sending the reply. A new worker therefore never contradicts a reply that
 * the previous worker sent.
 */
final class KernelReplyQueue {
  private final RequestLog log;
  private final KernelBlockRequestChannel kernel;
  private final Deque<KernelRequest> unsent = new ArrayDeque<>();

  KernelReplyQueue(RequestLog log, KernelBlockRequestChannel kernel) {
    this.log = log;
    this.kernel = kernel;
  }

  /**
   * Queues the reply to a request that an earlier worker has executed. The earlier worker has
   * already stored the result in the request log.
   */
  void recover(KernelRequest request) {
    if (kernel.isReplyStarted(request)) {
      unsent.addFirst(request);
    } else {
      unsent.addLast(request);
    }
  }

  /** Acknowledges a write to the kernel. The write stays in the request log until it is durable. */
  void acknowledge(KernelRequest write) {
    write.errno = 0;
    log.transition(write, KernelRequest.State.ACKNOWLEDGING);
    unsent.add(write);
  }

  /**
   * Marks a request as finished, so that it is never executed again. If the request has no reply
   * yet, this method also queues one.
   */
  void finish(KernelRequest request, boolean success) {
    if (request.state == KernelRequest.State.PENDING) {
      request.errno = success ? 0 : LibcFunction.EIO;
      unsent.add(request);
    }
    log.transition(
        request,
        request.state == KernelRequest.State.ACKNOWLEDGED
            ? KernelRequest.State.FREE
            : KernelRequest.State.REPLYING);
  }

  /** Sends as many replies as the kernel accepts. */
  void send() {
    while (!unsent.isEmpty() && kernel.reply(unsent.peek())) {
      KernelRequest request = unsent.remove();
      log.transition(
          request,
          request.isAcknowledged() ? KernelRequest.State.ACKNOWLEDGED : KernelRequest.State.FREE);
    }
  }

  boolean isEmpty() {
    return unsent.isEmpty();
  }
}
