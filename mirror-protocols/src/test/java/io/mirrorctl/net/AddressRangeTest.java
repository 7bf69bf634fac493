package io.mirrorctl.net;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatIllegalArgumentException;

import com.google.common.net.InetAddresses;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;

class AddressRangeTest {
  @ParameterizedTest
  @CsvSource({
    "10.0.0.7, 10.0.0.7, true",
    "10.0.0.7, 10.0.0.6, false",
    "10.0.0.0/24, 10.0.0.255, true",
    "10.0.0.9/24, 10.0.0.255, true",
    "10.0.0.0/24, 10.0.1.0, false",
    "10.0.0.0/23, 10.0.1.0, true",
    "10.0.0.128/25, 10.0.0.127, false",
    "0.0.0.0/0, 203.0.113.5, true",
    "0.0.0.0/0, ::1, false",
    "::/0, 10.0.0.1, false",
    "::1, ::1, true",
    "fd00::/8, fdff:1::2, true",
    "fd00::/8, fe00::2, false",
    "2001:db8::/33, 2001:db8:7fff::1, true",
    "2001:db8::/33, 2001:db8:8000::1, false",
    "::ffff:10.0.0.0, 10.0.0.0, true"
  })
  void aRangeContainsTheAddressesWithItsPrefix(String range, String address, boolean contained) {
    assertThat(AddressRange.parse(range).contains(InetAddresses.forString(address)))
        .isEqualTo(contained);
    assertThat(AddressRange.parse(AddressRange.parse(range).toString()))
        .isEqualTo(AddressRange.parse(range));
  }

  @ParameterizedTest
  @ValueSource(
      strings = {
        "",
        "/",
        "host",
        "10.0.0",
        "10.0.0.0/",
        "10.0.0.0/33",
        "10.0.0.0/-1",
        "10.0.0.0/255.0.0.0",
        "::/129",
        "10.0.0.1:80",
        "10.0.0.1,10.0.0.2",
        "1.2.3.4/9999999999"
      })
  void invalidTextIsRefusedWithExamples(String text) {
    assertThatIllegalArgumentException()
        .isThrownBy(() -> AddressRange.parse(text))
        .withMessageContaining("\"" + text + "\" is neither an address nor a network")
        .withMessageContaining("10.0.0.0/24");
  }

  @Test
  void aRangeIsFormattedWithItsPrefixLength() {
    assertThat(AddressRange.parse("10.0.0.7")).hasToString("10.0.0.7/32");
    assertThat(AddressRange.parse("fd00::/8")).hasToString("fd00::/8");
  }
}
