package io.mirrorctl.nbd.client;

import io.mirrorctl.nbd.client.NbdRequest.Failure;
import java.util.ArrayList;
import java.util.List;
import java.util.Queue;
import java.util.concurrent.ConcurrentLinkedQueue;

/**
 * Requests that wait for a session, oldest first.
 *
 * <p>Threading: its owner's lock guards it. Only {@link #tellOfFailures} is called without the
 * lock, as the callback of a failed request may take locks of others.
 */
final class ParkedRequests {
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

  /** Takes a request back that no server has seen; false if it is too late for that. */
  boolean withdraw(NbdRequest request) {
    return waiting.contains(request) && !request.maybeSent() && waiting.remove(request);
  }

  List<NbdRequest> takeAll() {
    List<NbdRequest> all = waiting;
    waiting = new ArrayList<>();
    return all;
  }

  /** All that wait now have failed. {@link #tellOfFailures} must follow. */
  void fail(Failure why) {
    List<NbdRequest> failed = takeAll();
    failures.add(() -> failed.forEach(request -> request.fail(why)));
  }

  void tellOfFailures() {
    for (Runnable next = failures.poll(); next != null; next = failures.poll()) {
      next.run();
    }
  }
}
