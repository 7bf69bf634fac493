package io.mirrorctl.node.targets;

import com.google.common.collect.ImmutableList;
import com.google.common.io.Closer;
import java.io.Closeable;
import java.io.IOException;
import java.util.List;
import java.util.function.Supplier;

/**
 * The components of a head (a node that serves iSCSI targets), in dependency order. They start in
 * this order and stop in reverse.
 *
 * <p>Threading: only one thread at a time may start and stop the components; any thread may query
 * their status.
 */
final class IscsiTargetComponents {
  private final ImmutableList<Component> components;

  /**
   * The number of running components. A component runs only if all components before it in the list
   * are running.
   */
  private volatile int startedCount;

  /** An action that starts a component. */
  @FunctionalInterface
  interface Start {
    void start() throws IOException;
  }

  /**
   * One component of a head.
   *
   * @param quiesce stops the component, even if it is only partly started, and returns when none of
   *     its work is in progress
   * @param state the human-readable state of the component once it has started
   */
  record Component(String name, Start start, Closeable quiesce, Supplier<String> state) {}

  IscsiTargetComponents(Component... inOrder) {
    this.components = ImmutableList.copyOf(inOrder);
  }

  /**
   * Starts the components up to and including the named component, skipping those that are already
   * started. If a component fails to start, the later components are not started.
   */
  void startThrough(String last) throws IOException {
    for (int i = startedCount; i <= indexOf(last); i++) {
      // Count the component first, because a partly started component must be stopped too.
      startedCount = i + 1;
      components.get(i).start().start();
    }
  }

  /**
   * Stops the components in reverse order, down to and including the named component. If a
   * component fails to stop, the others are still stopped.
   */
  void stopThrough(String first) throws IOException {
    int remaining = Math.min(startedCount, indexOf(first));
    try (Closer closer = Closer.create()) {
      components.subList(remaining, startedCount).forEach(one -> closer.register(one.quiesce()));
      startedCount = remaining;
    }
  }

  private int indexOf(String name) {
    return components.stream().map(Component::name).toList().indexOf(name);
  }

  /** Returns the status of the components, in order. */
  List<IscsiHeadsStatus.Component> status() {
    int started = startedCount;
    return components.stream()
        .map(one ->
            new IscsiHeadsStatus.Component(
                one.name(), components.indexOf(one) < started ? one.state().get() : "waiting"))
        .toList();
  }
}
