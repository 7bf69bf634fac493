package io.mirrorctl.node.daemon;

import com.fasterxml.jackson.annotation.JsonInclude;
import io.mirrorctl.dlm.lock.LockMode;
import io.mirrorctl.dlm.lock.LockOwner;
import io.mirrorctl.dlm.lock.LockTable;
import io.mirrorctl.dlm.lock.SlotState;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.List;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.OptionalLong;
import java.util.function.IntFunction;

/**
 * A report of an array's cluster locks, as stored in ZooKeeper. The nodes use these locks to share
 * the array. The component names are the JSON keys.
 *
 * @param generation a counter that increases when a node starts or stops using the array
 * @param locks the locks, grouped by resource: first the holders, then the waiters in queue order
 */
public record ArrayLockReport(String name, String lockspace, long generation, List<Entry> locks) {

  /**
   * A lock that one node holds or has requested on a resource. Durations are subject to clock skew,
   * because the start time comes from the lock's owner and the current time from the queried node.
   * Durations are never negative.
   *
   * @param node the owner's name, or empty if the owner is dead and its slot has been reassigned
   * @param state granted, converting (the owner holds one mode and waits for another) or waiting
   * @param place the position in the queue, starting at 1
   * @param valueValid whether the resource's lock value block is valid. The block becomes invalid
   *     when a node with write access to the block dies
   * @param waitMillis the time since the request was queued
   * @param heldAtLeastMillis a lower bound on how long the owner has held the lock. The time counts
   *     from when the owner's last request took effect or was queued
   * @param behind the nodes that block this request, because they hold the resource or are ahead in
   *     the queue
   */
  @JsonInclude(JsonInclude.Include.ALWAYS)
  public record Entry(
      String resource,
      int slot,
      Optional<String> node,
      String state,
      Optional<String> granted,
      Optional<String> requested,
      OptionalInt place,
      boolean valueValid,
      OptionalLong waitMillis,
      OptionalLong heldAtLeastMillis,
      List<String> behind) {}

  /**
   * Builds the report from a lock table.
   *
   * @param names returns the name of the node with a given number; may block
   */
  public static ArrayLockReport of(
      String name, String lockspace, LockTable table, IntFunction<String> names, Instant now) {
    var factory = new EntryFactory(table, names, now);
    List<Entry> entries = new ArrayList<>();
    table.resources().stream()
        .sorted(Comparator.comparing(LockTable.Resource::name))
        .forEach(resource -> factory.add(resource, entries));
    return new ArrayLockReport(name, lockspace, table.view().generation(), List.copyOf(entries));
  }

  private record EntryFactory(LockTable table, IntFunction<String> names, Instant now) {

    void add(LockTable.Resource resource, List<Entry> to) {
      resource.held().stream()
          .filter(
              held -> resource.waiting().stream().noneMatch(w -> w.owner().equals(held.owner())))
          .sorted(Comparator.comparingInt((LockTable.Held held) -> held.owner().slot()))
          .forEach(held -> to.add(granted(resource, held)));
      int place = 0;
      for (LockTable.Waiting waiting : resource.waiting()) {
        place++;
        to.add(waiting(resource, waiting, place));
      }
    }

    private Entry granted(LockTable.Resource resource, LockTable.Held held) {
      return new Entry(
          resource.name(),
          held.owner().slot(),
          nameOf(held.owner()),
          "granted",
          Optional.of(held.mode().name()),
          Optional.empty(),
          OptionalInt.empty(),
          resource.value().valid(),
          OptionalLong.empty(),
          millisSince(held.since()),
          List.of());
    }

    private Entry waiting(LockTable.Resource resource, LockTable.Waiting waiting, int place) {
      return new Entry(
          resource.name(),
          waiting.owner().slot(),
          nameOf(waiting.owner()),
          waiting.held().isPresent() ? "converting" : "waiting",
          waiting.held().map(LockMode::name),
          Optional.of(waiting.wanted().name()),
          OptionalInt.of(place),
          resource.value().valid(),
          millisSince(waiting.since()),
          waiting.held().isPresent() ? millisSince(waiting.since()) : OptionalLong.empty(),
          waiting.behind().stream()
              .sorted(Comparator.comparingInt(LockOwner::slot))
              .map(this::displayName)
              .toList());
    }

    private OptionalLong millisSince(Instant then) {
      return OptionalLong.of(Math.max(0, now.toEpochMilli() - then.toEpochMilli()));
    }

    private String displayName(LockOwner owner) {
      return nameOf(owner).orElseGet(() -> "the dead node of slot " + owner.slot());
    }

    private Optional<String> nameOf(LockOwner owner) {
      List<SlotState> slots = table.view().slots();
      return owner.slot() >= slots.size()
          ? Optional.empty()
          : switch (slots.get(owner.slot())) {
            case SlotState.Member(int node, long incarnation)
                when incarnation == owner.incarnation() ->
                Optional.of(names.apply(node));
            case SlotState.NeedsTakeover(int node, long incarnation, var _)
                when incarnation == owner.incarnation() ->
                Optional.of(names.apply(node));
            default -> Optional.empty();
          };
    }
  }
}
