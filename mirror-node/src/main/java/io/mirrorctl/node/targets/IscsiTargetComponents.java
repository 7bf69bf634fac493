package io.mirrorctl.node.targets;

import com.google.common.collect.ImmutableList;
import com.google.common.io.Closer;
import java.io.Closeable;
import java.io.IOException;
import java.util.List;
import java.util.function.Supplier;

/**
 * The components of a head (a node that serves iSCSI targets), in dependency order. They start in this order and stop in reverse.
 *
 * <p>Threading: only one thread at a time may start and stop the components; any thread may query
 * their status.
 */
final class IscsiTargetComponents {
  private final ImmutableList<Component> all;

  /** The number of running components, which are always the first ones in the list. */
  private volatile int begun;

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
    this.all = ImmutableList.copyOf(inOrder);
  }

  /**
   * Starts the components up to and including the named component, skipping those that are already
   * started. If a component fails to start, the later components are not started.
   */
  void startThrough(String last) throws IOException {
    for (int i = begun; i <= at(last); i++) {
      // Count the component first, because a partly started component must be stopped too.
      begun = i + 1;
      all.get(i).start().start();
    }
  }

  /**
   * Stops the components in reverse order, down to and including the named component. If a
   * component fails to stop, the others are still stopped.
   */
  void stopThrough(String first) throws IOException {
    int left = Math.min(begun, at(first));
    try (Closer inReverse = Closer.create()) {
      all.subList(left, begun).forEach(one -> inReverse.register(one.quiesce()));
      begun = left;
    }
  }

  private int at(String name) {
    return all.stream().map(Component::name).toList().indexOf(name);
  }

  /** Returns the status of the components, in order. */
  List<IscsiHeadsStatus.Component> status() {
    int now = begun;
    return all.stream()
        .map(one ->
            new IscsiHeadsStatus.Component(
                one.name(), all.indexOf(one) < now ? one.state().get() : "waiting"))
        .toList();
  }
}
