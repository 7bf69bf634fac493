package io.mirrorctl.cli.attach.worker;

import java.util.ArrayDeque;
import java.util.Deque;

/**
 * The replies that the kernel has yet to receive. A result is stored in the log before it is sent,
 * so a new worker never contradicts a reply of its predecessor.
 */
final class Replies {
  private final RequestLog log;
  private final KernelChannel kernel;
  private final Deque<Request> unsent = new ArrayDeque<>();

  Replies(RequestLog log, KernelChannel kernel) {
    this.log = log;
    this.kernel = kernel;
  }

  /** Queues a reply that an earlier worker had decided on. */
  void recover(Request request) {
    if (kernel.isReplyStarted(request)) {
      unsent.addFirst(request);
    } else {
      unsent.addLast(request);
    }
  }

  /** Answers a write that must stay in the log. */
  void acknowledge(Request write) {
    write.errno = 0;
    log.transition(write, Request.State.ACKNOWLEDGING);
    unsent.add(write);
  }

  /** Ensures that a request is never executed again, and answers it unless that has been done. */
  void finish(Request request, boolean success) {
    if (request.state == Request.State.PENDING) {
      request.errno = success ? 0 : Libc.EIO;
      unsent.add(request);
    }
    log.transition(
        request,
        request.state == Request.State.ACKNOWLEDGED ? Request.State.FREE : Request.State.REPLYING);
  }

  /** Sends as many replies as the kernel accepts. */
  void send() {
    while (!unsent.isEmpty() && kernel.reply(unsent.peek())) {
      Request request = unsent.remove();
      log.transition(
          request, request.isAcknowledged() ? Request.State.ACKNOWLEDGED : Request.State.FREE);
    }
  }

  boolean isEmpty() {
    return unsent.isEmpty();
  }
}
