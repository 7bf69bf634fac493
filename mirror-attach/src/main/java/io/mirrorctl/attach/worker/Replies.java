package io.mirrorctl.attach.worker;

import java.util.ArrayDeque;
import java.util.Deque;

/**
 * The replies that the kernel has yet to receive. A result is stored in the log before it is sent,
 * so a new worker never contradicts a reply of its predecessor.
 */
final class Replies {
  private final RequestLog log;
  private final KernelChannel kernel;
  private final Deque<KernelRequest> unsent = new ArrayDeque<>();

  Replies(RequestLog log, KernelChannel kernel) {
    this.log = log;
    this.kernel = kernel;
  }

  /** Queues a reply that an earlier worker had decided on. */
  void recover(KernelRequest request) {
    if (kernel.isReplyStarted(request)) {
      unsent.addFirst(request);
    } else {
      unsent.addLast(request);
    }
  }

  /** Answers a write that must stay in the log. */
  void acknowledge(KernelRequest write) {
    write.errno = 0;
    log.transition(write, KernelRequest.State.ACKNOWLEDGING);
    unsent.add(write);
  }

  /** Ensures that a request is never executed again, and answers it unless that has been done. */
  void finish(KernelRequest request, boolean success) {
    if (request.state == KernelRequest.State.PENDING) {
      request.errno = success ? 0 : SystemCall.EIO;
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
