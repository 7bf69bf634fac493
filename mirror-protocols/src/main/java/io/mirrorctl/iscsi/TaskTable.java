package io.mirrorctl.iscsi;

import java.util.Collection;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ConcurrentMap;
import org.jspecify.annotations.Nullable;

/**
 * The commands of a session that are not answered yet, by their tags.
 *
 * <p>Threading: safe from any thread.
 */
final class TaskTable {
  private final ConcurrentMap<Integer, IscsiTask> tasks = new ConcurrentHashMap<>();
  private volatile boolean somebodyWaits;

  /** Adds a task; false if another one has its tag. */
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

  /** The task is answered, or never will be; false if somebody else has said so. */
  boolean remove(IscsiTask task) {
    return tasks.remove(task.tag(), task);
  }

  /** Something that {@link #awaitOver} may wait for has happened. */
  void signal() {
    if (somebodyWaits) {
      synchronized (this) {
        notifyAll();
      }
    }
  }

  /** Waits until the response of a task has left, or never will. */
  synchronized void awaitOver(IscsiTask task) throws InterruptedException {
    somebodyWaits = true; // for good: sessions in which something was aborted are few
    while (!task.isOver()) {
      wait();
    }
  }
}
