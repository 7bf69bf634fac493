package io.mirrorctl.core.array.internal.assembly;

import com.google.common.primitives.ImmutableIntArray;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.format.SuperblockFeature;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Random;
import java.util.UUID;

/**
 * Generates the superblocks that a random series of failures, replacements, interrupted updates and
 * split brains leaves on the disks of an array.
 */
final class RandomArrayHistory {
  private static final int MAX_DISKS = 6;

  private final Random random;
  private final List<Superblock> disks = new ArrayList<>();

  private RandomArrayHistory(Random random) {
    this.random = random;
  }

  /** Returns the superblocks of all disks that the array has ever had. */
  static List<Superblock> superblocks(Random random) {
    var history = new RandomArrayHistory(random);
    history.create();
    for (int changes = random.nextInt(6); changes > 0; changes--) {
      history.change();
    }
    return history.disks;
  }

  /** Returns at least one of the given elements, in random order. */
  static <T> List<T> someOf(List<T> all, Random random) {
    List<T> shuffled = new ArrayList<>(all);
    Collections.shuffle(shuffled, random);
    return shuffled.subList(0, 1 + random.nextInt(all.size()));
  }

  private void create() {
    int members = 1 + random.nextInt(3);
    int[] roles = new int[MAX_DISKS];
    for (int number = 0; number < roles.length; number++) {
      roles[number] = number < members ? number : Superblock.ROLE_SPARE;
    }
    Superblock.Builder first =
        Superblock.builder()
            .setUuid(new UUID(1, 1))
            .setName("host:vol")
            .level(1)
            .raidDisks(members)
            .size(64)
            .superOffset(Superblock.SUPER_OFFSET)
            .dataOffset(64)
            .dataSize(64)
            .events(10)
            .devRoles(ImmutableIntArray.copyOf(roles));
    if (random.nextBoolean()) {
      first.with(SuperblockFeature.CLUSTERED);
    }
    for (int number = 0; number < members; number++) {
      disks.add(first.devNumber(number).deviceUuid(new UUID(0, number)).build());
    }
  }

  private void change() {
    Superblock source =
        random.nextInt(6) == 0
            ? disks.get(random.nextInt(disks.size()))
            : Superblock.freshest(disks.stream()).orElse(disks.getFirst());
    int[] roles = source.devRoles().toArray();
    int index = random.nextInt(disks.size());
    int other = disks.get(index).devNumber();
    long leaving = 0;
    switch (random.nextInt(7)) {
      case 0, 1 ->
          roles[other] = other == source.devNumber() ? roles[other] : Superblock.ROLE_FAULTY;
      case 2, 3 -> add(source, roles);
      case 4 -> disks.set(index, rebuilt(disks.get(index)));
      case 5 -> leaving = 1L << other;
      default -> {}
    }
    long events = source.events() + 1 + random.nextInt(3);
    for (int i = 0; i < disks.size(); i++) {
      Superblock disk = disks.get(i);
      if (roles[disk.devNumber()] != Superblock.ROLE_FAULTY && random.nextInt(8) > 0) {
        disks.set(
            i,
            disk.toBuilder()
                .events(events)
                .devRoles(ImmutableIntArray.copyOf(roles))
                .recoveryOffset(disk.has(SuperblockFeature.RECOVERY_OFFSET) ? 8 : leaving)
                .build());
      }
    }
  }

  /** Adds a spare, a disk that is being rebuilt, or a replacement. It may reuse a number. */
  private void add(Superblock source, int[] roles) {
    int number = random.nextInt(MAX_DISKS);
    if (roles[number] < source.raidDisks()) {
      return;
    }
    Superblock.Builder added =
        rebuilt(source).toBuilder().devNumber(number).deviceUuid(new UUID(0, disks.size()));
    int role = random.nextInt(source.raidDisks());
    roles[number] = random.nextInt(5) == 0 ? Superblock.ROLE_SPARE : role;
    if (roles[number] == role) {
      added.with(SuperblockFeature.RECOVERY_OFFSET).recoveryOffset(8);
      if (source.holders(role).findAny().isPresent()) {
        added.with(SuperblockFeature.REPLACEMENT);
      }
    }
    disks.add(added.devRoles(ImmutableIntArray.copyOf(roles)).build());
  }

  private static Superblock rebuilt(Superblock disk) {
    return disk.toBuilder()
        .without(SuperblockFeature.RECOVERY_OFFSET)
        .without(SuperblockFeature.REPLACEMENT)
        .recoveryOffset(0)
        .build();
  }
}
