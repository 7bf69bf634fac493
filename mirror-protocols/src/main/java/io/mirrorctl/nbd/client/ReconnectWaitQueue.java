package io.mirrorctl.nbd.client;

import io.mirrorctl.nbd.client.NbdRequest.Failure;
import java.util.ArrayList;
import java.util.List;
import java.util.Queue;
import java.util.concurrent.ConcurrentLinkedQueue;

/**
 * The requests that are waiting for a session, oldest first.
 *
 * <p>Threading: guarded by its owner's lock. Only {@link #reportFailures} is called without the
 * lock, because the callback of a failed request may acquire other locks.
 */
final class ReconnectWaitQueue {
  private List<NbdRequest> waiting = new ArrayList<>();
  private final Queue<Runnable> failures = new ConcurrentLinkedQueue<>();

  void add(NbdRequest request) {
    waiting.add(request);
  }

  void addFirst(List<NbdRequest> older) {
    List<NbdRequest> all = new ArrayList<>(older);
    all.addAll(waiting);
    waiting = all;
  }

  int size() {
    return waiting.size();
  }

  /** Returns whether a server might still execute a write that is waiting to be resent. */
  boolean hasSentWrites() {
    return waiting.stream().anyMatch(NbdRequest::mayHaveModifiedData);
  }

  /**
   * Withdraws a request that has not been sent to any server. Returns false if the request is no
   * longer waiting or might already have been sent.
   */
  boolean withdraw(NbdRequest request) {
    return waiting.contains(request) && !request.mayHaveBeenSent() && waiting.remove(request);
  }

  List<NbdRequest> takeAll() {
    List<NbdRequest> all = waiting;
    waiting = new ArrayList<>();
    return all;
  }

  /**
   * Marks all waiting requests as failed. The caller must call {@link #reportFailures} afterwards.
   */
  void failAll(Failure failure) {
    List<NbdRequest> failed = takeAll();
    failures.add(() -> failed.forEach(request -> request.fail(failure)));
  }

  void reportFailures() {
    for (Runnable next = failures.poll(); next != null; next = failures.poll()) {
      next.run();
    }
  }
}
