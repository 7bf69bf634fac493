package io.mirrorctl.node.targets;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.Seeds;
import io.mirrorctl.core.env.Env;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.UUID;
import java.util.random.RandomGenerator.SplittableGenerator;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;

class ReleasedLunNumbersTest {
  private static final String HOST = "iqn.1993-08.org.debian:01:host";

  private static UUID array(int number) {
    return new UUID(7, number);
  }

  @Test
  void anUnmappedArrayGetsItsFormerNumberBack() {
    ReleasedLunNumbers numbers = ReleasedLunNumbers.NONE.withReleased(0, array(1), List.of(HOST));
    assertThat(numbers.choose(array(2), Set.of(), List.of())).hasValue(1);
    assertThat(numbers.choose(array(1), Set.of(), List.of(HOST))).hasValue(0);
    assertThat(numbers.staleInitiators(0, array(2), List.of(HOST, "other"))).containsExactly(HOST);
    assertThat(numbers.staleInitiators(0, array(1), List.of(HOST))).isEmpty();
  }

  /** Every night, a new array is mapped and unmapped while one host stays connected. */
  @Tag("slow")
  @Test
  void numbersAreNotExhaustedByYearsOfNightlyMappings() {
    ReleasedLunNumbers numbers = ReleasedLunNumbers.NONE;
    for (int night = 0; night < 2000; night++) {
      List<String> connected = night < 100 ? List.of(HOST) : List.of();
      int number = numbers.choose(array(night), Set.of(0), connected).orElseThrow();
      assertThat(number).isBetween(1, TargetRecord.MAX_LUN);
      numbers = numbers.withReused(number).withReleased(number, array(night), connected);
    }
    assertThat(numbers.released()).hasSize(TargetRecord.MAX_LUN);
  }

  @Test
  void noNumberIsFreeWhileAHostMayStillUseAllOfThem() {
    ReleasedLunNumbers numbers = ReleasedLunNumbers.NONE;
    for (int number = 0; number <= TargetRecord.MAX_LUN; number++) {
      numbers = numbers.withReleased(number, array(number), List.of(HOST));
    }
    assertThat(numbers.choose(array(1000), Set.of(), List.of(HOST))).isEmpty();
    assertThat(numbers.choose(array(1000), Set.of(), List.of("other"))).hasValue(0);
  }

  /** Hosts keep the disks that they have seen open until they log out. */
  @Tag("slow")
  @Test
  void noHostEverReachesAnUnintendedArray() {
    for (int seed = 0; seed < Seeds.count(50); seed++) {
      SplittableGenerator random = Env.seeded(seed);
      ReleasedLunNumbers numbers = ReleasedLunNumbers.NONE;
      Map<Integer, UUID> luns = new HashMap<>();
      Map<String, Map<Integer, UUID>> open = new HashMap<>();
      for (int step = 0; step < 1500; step++) {
        String host = HOST + random.nextInt(3);
        switch (random.nextInt(8)) {
          case 0 -> open.remove(host);
          case 1, 2 -> open.computeIfAbsent(host, _ -> new HashMap<>()).putAll(luns);
          case 3, 4, 5 -> {
            UUID array = array(random.nextInt(600));
            var chosen = numbers.choose(array, luns.keySet(), open.keySet());
            if (!luns.containsValue(array) && chosen.isPresent()) {
              luns.put(chosen.getAsInt(), array);
              numbers = numbers.withReused(chosen.getAsInt());
            }
          }
          default -> {
            if (!luns.isEmpty()) {
              int number = List.copyOf(luns.keySet()).get(random.nextInt(luns.size()));
              numbers = numbers.withReleased(number, luns.remove(number), open.keySet());
            }
          }
        }
        for (Map<Integer, UUID> disks : open.values()) {
          Set<Integer> both = new HashSet<>(disks.keySet());
          both.retainAll(luns.keySet());
          assertThat(both).allMatch(number -> disks.get(number).equals(luns.get(number)));
        }
      }
    }
  }

  @Test
  void manyHostsWithLongNamesFitIntoARecord() {
    List<String> hosts =
        IntStream.range(0, 500)
            .mapToObj(i -> "iqn.2001-04.com.example:" + "x".repeat(190) + i)
            .toList();
    ReleasedLunNumbers numbers = ReleasedLunNumbers.NONE;
    for (int number = 0; number <= TargetRecord.MAX_LUN; number++) {
      numbers = numbers.withReleased(number, array(number), hosts.subList(0, number % 2 * 499 + 1));
    }
    assertThat(numbers.encode()).hasSizeLessThan(80 << 10);
    assertThat(numbers.staleInitiators(1, array(1000), List.of("somebody"))).isNotEmpty();
  }

  @Test
  void releasedNumbersRoundTrip() {
    ReleasedLunNumbers numbers =
        ReleasedLunNumbers.NONE
            .withReleased(3, array(1), List.of(HOST, "iqn.2001-04.com.example:b"))
            .withReleased(0, array(2), List.of());
    assertThat(numbers.encode())
        .isEqualTo(
            """
            3 00000000:00000007:00000000:00000001 %s iqn.2001-04.com.example:b
            0 00000000:00000007:00000000:00000002
            """
                .formatted(HOST));
    assertThat(ReleasedLunNumbers.decode(numbers.encode())).isEqualTo(numbers);
    assertThatThrownBy(() -> ReleasedLunNumbers.decode("x"))
        .isInstanceOf(IllegalArgumentException.class)
        .hasMessageContaining("\"x\" is not a LUN number");
  }
}
