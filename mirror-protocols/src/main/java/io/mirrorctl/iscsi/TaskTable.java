package io.mirrorctl.iscsi;

import java.util.Collection;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ConcurrentMap;
import org.jspecify.annotations.Nullable;

/**
 * The unanswered commands of a session, keyed by task tag.
 *
 * <p>Threading: safe to call from any thread.
 */
final class TaskTable {
  private final ConcurrentMap<Integer, IscsiTask> tasks = new ConcurrentHashMap<>();
  private volatile boolean hasWaiters;

  /** Adds a task. Returns false if another task has the same tag. */
  boolean add(IscsiTask task) {
    return tasks.putIfAbsent(task.tag(), task) == null;
  }

  @Nullable IscsiTask get(int tag) {
    return tasks.get(tag);
  }

  Collection<IscsiTask> all() {
    return tasks.values();
  }

  int size() {
    return tasks.size();
  }

  /**
   * Removes a task that has been answered or that will get no response. Returns false if it was
   * already removed.
   */
  boolean remove(IscsiTask task) {
    return tasks.remove(task.tag(), task);
  }

  /** Wakes the threads in {@link #awaitReleased}, because the state of a task has changed. */
  void signal() {
    if (hasWaiters) {
      synchronized (this) {
        notifyAll();
      }
    }
  }

  /**
   * Waits until a task's response has been sent, or until it is certain that no response will be
   * sent.
   */
  synchronized void awaitReleased(IscsiTask task) throws InterruptedException {
    hasWaiters = true; // The flag is never reset, because few sessions ever abort a command.
    while (!task.isReleased()) {
      wait();
    }
  }
}
