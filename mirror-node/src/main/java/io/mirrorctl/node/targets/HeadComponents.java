package io.mirrorctl.node.targets;

import com.google.common.collect.ImmutableList;
import com.google.common.io.Closer;
import java.io.Closeable;
import java.io.IOException;
import java.util.List;
import java.util.function.Supplier;

/**
 * The components of a head, each after those that it needs: they begin in this order, and end in
 * the reverse one.
 *
 * <p>Threading: one thread at a time begins and ends them; any asks how they are.
 */
final class HeadComponents {
  private final ImmutableList<Component> all;

  /** How many have begun and not ended, from the first one. */
  private volatile int begun;

  /** Begins a component. */
  @FunctionalInterface
  interface Start {
    void start() throws IOException;
  }

  /**
   * One of them.
   *
   * @param quiesce returns when nothing of it is under way, however far the start has come
   * @param state for people, once it has begun
   */
  record Component(String name, Start start, Closeable quiesce, Supplier<String> state) {}

  HeadComponents(Component... inOrder) {
    this.all = ImmutableList.copyOf(inOrder);
  }

  /** Begins all up to this one that have not begun; if one fails, the others wait. */
  void beginTo(String last) throws IOException {
    for (int i = begun; i <= at(last); i++) {
      begun = i + 1; // before: what has begun in part has to end as well
      all.get(i).start().start();
    }
  }

  /** Ends all from the last one to this; if one fails, the others end all the same. */
  void endTo(String first) throws IOException {
    int left = Math.min(begun, at(first));
    try (Closer inReverse = Closer.create()) {
      all.subList(left, begun).forEach(one -> inReverse.register(one.quiesce()));
      begun = left;
    }
  }

  private int at(String name) {
    return all.stream().map(Component::name).toList().indexOf(name);
  }

  /** How they are, in their order. */
  List<HeadsStatus.Component> status() {
    int now = begun;
    return all.stream()
        .map(one ->
            new HeadsStatus.Component(
                one.name(), all.indexOf(one) < now ? one.state().get() : "waiting"))
        .toList();
  }
}
