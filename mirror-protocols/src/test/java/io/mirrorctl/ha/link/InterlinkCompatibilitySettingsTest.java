package io.mirrorctl.ha.link;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.collect.ImmutableList;
import com.google.common.collect.ImmutableSortedSet;
import io.mirrorctl.ha.link.InterlinkHandshake.Hello;
import io.mirrorctl.net.Endpoint;
import java.lang.reflect.RecordComponent;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;

/** Tests that the interlink handshake compares every setting in which heads can differ. */
class InterlinkCompatibilitySettingsTest {
  private static final InterlinkPeer HEAD = TestHead.peer(2);

  /** Returns all records that differ from the given one in exactly one component. */
  private static Stream<Record> variantsOf(Record one) {
    RecordComponent[] components = one.getClass().getRecordComponents();
    List<Record> variants = new ArrayList<>();
    try {
      var constructor =
          one.getClass()
              .getDeclaredConstructor(
                  Arrays.stream(components).map(RecordComponent::getType).toArray(Class<?>[]::new));
      for (int i = 0; i < components.length; i++) {
        Object[] values = new Object[components.length];
        for (int j = 0; j < values.length; j++) {
          values[j] = components[j].getAccessor().invoke(one);
        }
        for (Object other : otherValues(values[i])) {
          values[i] = other;
          variants.add((Record) constructor.newInstance(values));
        }
      }
    } catch (ReflectiveOperationException e) {
      throw new LinkageError(e.getMessage(), e);
    }
    return variants.stream();
  }

  private static List<?> otherValues(Object value) {
    return switch (value) {
      case UUID uuid -> List.of(new UUID(uuid.getMostSignificantBits(), 3));
      case String text -> List.of(text + "x");
      case Integer number -> List.of(number + 1);
      case Long number -> List.of(number + 1);
      case Duration time -> List.of(time.plusMillis(1));
      case ImmutableSortedSet<?> _ -> List.of(ImmutableSortedSet.of("iqn.2026-01.test:others"));
      case ImmutableList<?> list ->
          Stream.concat(
                  Stream.of(list.subList(1, list.size())),
                  variantsOf((Record) list.getFirst())
                      .map(first ->
                          ImmutableList.builder()
                              .add(first)
                              .addAll(list.subList(1, list.size()))
                              .build()))
              .toList();
      case Endpoint _ -> List.of(); // This is the head's address, which the terms do not include.
      default -> throw new AssertionError("no other value for " + value);
    };
  }

  static Stream<Record> terms() {
    return variantsOf(TestHead.TERMS);
  }

  @ParameterizedTest
  @MethodSource("terms")
  void eachDifferingSettingIsNamedWithBothValues(InterlinkCompatibilitySettings other) {
    Hello expected = Hello.of(HEAD, TestHead.TERMS);
    Hello received = Hello.of(HEAD, other);

    Hello.Difference difference = expected.firstDifference(received).orElseThrow();

    assertThat(difference.local()).isNotEqualTo(difference.remote());
    assertThat(received.firstDifference(expected)).as("found by the other head, too").isPresent();
  }

  @Test
  void aHeadThatIsNotTheOneInTheViewIsNamed() {
    Hello expected = Hello.of(HEAD, TestHead.TERMS);

    assertThat(variantsOf(HEAD))
        .hasSize(3)
        .allSatisfy(other ->
            assertThat(expected.firstDifference(Hello.of((InterlinkPeer) other, TestHead.TERMS)))
                .isPresent());
    assertThat(expected.firstDifference(Hello.of(HEAD, TestHead.TERMS)))
        .isEqualTo(Optional.empty());
  }

  /** If the expected text changes, the protocol version must change too. */
  @Test
  void theHelloMessageIsStableWithinAProtocolVersion() {
    assertThat(Hello.of(HEAD, TestHead.TERMS).encode())
        .asString(UTF_8)
        .isEqualTo(
            """
            interlink=2
            node=2
            name=n2
            incarnation=12
            ensemble=00000000-0000-0001-0000-000000000002
            targets=iqn.2026-01.test:disks
            mode=proxy
            transfer=transfer
            session-timeout=9000 ms
            io-margin=1000 ms
            buffers=256 of 33554432 bytes
            lun 0 of iqn.2026-01.test:disks=0000000000003123, 1048576 bytes, blocks of 512 on 4096, thin
            port 1=10.0.0.1:3260
            port 2=10.0.0.2:3260
            """);
  }

  @Test
  void differencesAreHumanReadable() {
    var other =
        new InterlinkCompatibilitySettings(
            TestHead.TERMS.ensemble(),
            TestHead.TERMS.targets(),
            TestHead.TERMS.mode(),
            TestHead.TERMS.transfer(),
            TestHead.TERMS.sessionTimeout(),
            TestHead.TERMS.ioMargin(),
            ImmutableList.of(),
            TestHead.TERMS.ports());

    assertThat(Hello.of(HEAD, TestHead.TERMS).firstDifference(Hello.of(HEAD, other)).orElseThrow())
        .hasToString(
            "lun 0 of iqn.2026-01.test:disks: here 0000000000003123, 1048576 bytes, blocks of 512"
                + " on 4096, thin, there none");
  }
}
