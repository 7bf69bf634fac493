package io.mirrorctl.core.bitmap;

import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Random;
import java.util.Set;

/**
 * A model of a member with a volatile data cache. After a power failure, a block may contain any
 * write since the last flush, or none of them.
 */
final class ModelMember {
  enum State {
    IN_SYNC,
    /** The member is being rebuilt, so it is written but not read. */
    RECEIVING,
    /** The member has failed. It may be re-added with the bitmap if its event count allows that. */
    OUT,
    /** The member contains no useful data. */
    SPARE
  }

  final String name;
  final byte[] slot;
  State state;

  /** The event count in the member's superblock. */
  long events;

  private final int[] stable;
  private final List<List<Integer>> cache = new ArrayList<>();

  ModelMember(String name, State state, int blocks, int slotBytes) {
    this.name = name;
    this.state = state;
    this.slot = new byte[slotBytes];
    this.stable = new int[blocks];
    for (int i = 0; i < blocks; i++) {
      cache.add(new ArrayList<>());
    }
  }

  boolean receivesWrites() {
    return state == State.IN_SYNC || state == State.RECEIVING;
  }

  void write(int block, int value) {
    cache.get(block).add(value);
  }

  int read(int block) {
    List<Integer> unflushed = cache.get(block);
    return unflushed.isEmpty() ? stable[block] : unflushed.getLast();
  }

  /** Returns the values that the block may contain if the power fails now. */
  Set<Integer> possibleValues(int block) {
    Set<Integer> outcomes = new HashSet<>(cache.get(block));
    outcomes.add(stable[block]);
    return outcomes;
  }

  void flush() {
    for (int block = 0; block < stable.length; block++) {
      stable[block] = read(block);
      cache.get(block).clear();
    }
  }

  void cutPower(Random random) {
    for (int block = 0; block < stable.length; block++) {
      List<Integer> outcomes = List.copyOf(possibleValues(block));
      stable[block] = outcomes.get(random.nextInt(outcomes.size()));
      cache.get(block).clear();
    }
  }
}
