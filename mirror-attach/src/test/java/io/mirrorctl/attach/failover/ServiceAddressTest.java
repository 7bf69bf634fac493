package io.mirrorctl.attach.failover;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatIllegalArgumentException;

import java.net.InetAddress;
import java.util.HexFormat;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;

class ServiceAddressTest {
  private static final byte[] MAC = HexFormat.of().parseHex("020000000007");

  @ParameterizedTest
  @ValueSource(
      strings = {
        "10.0.0.50",
        "db.example/24",
        "10.0.0.50/0",
        "10.0.0.50/33",
        "10.0.0.0/24",
        "10.0.0.255/24",
        "10.0.0.256/24",
        "127.0.0.2/8",
        "224.0.0.5/24",
        "fe80::5/64",
        "2001:db8::5%eth0/64",
        "10.0.0.50/24 dev lo"
      })
  void anythingButAHostAddressIsRefused(String text) {
    assertThatIllegalArgumentException().isThrownBy(() -> ServiceAddress.parse(text));
  }

  @Test
  void hostsCompareTheCanonicalForm() {
    assertThat(ServiceAddress.parse("2001:DB8:0::050/64")).hasToString("2001:db8::50/64");
  }

  @ParameterizedTest
  @CsvSource({
    "10.0.0.50/24, 10.0.0.1, 24, true",
    "10.0.0.50/32, 10.0.0.1, 24, true",
    "10.0.0.255/32, 10.0.0.1, 24, false",
    "10.0.1.50/16, 10.0.0.1, 24, false",
    "10.0.0.50/24, 10.0.0.50, 24, false",
    "2001:db8::50/64, 2001:db8::1, 64, true",
    "2001:db8:1::50/64, 2001:db8::1, 64, false",
    "::a00:32/120, 10.0.0.1, 24, false"
  })
  void theInterfaceIsChosenByItsOwnSubnet(String text, String own, int length, boolean fits) {
    assertThat(ServiceAddress.parse(text).isInSubnetOf(InetAddress.ofLiteral(own), length))
        .isEqualTo(fits);
  }

  @Test
  void anIpv4AddressIsAnnouncedByAnArpRequestForItself() {
    assertThat(AddressAnnouncer.frame(InetAddress.ofLiteral("192.0.2.50"), MAC))
        .asHexString()
        .isEqualToIgnoringCase(
            "ffffffffffff0200000000070806"
                + "0001080006040001"
                + "020000000007c0000232"
                + "000000000000c0000232");
  }

  @Test
  void anIpv6AddressIsAnnouncedToAllNodes() {
    String address = "20010db8000000000000000000000050";
    assertThat(AddressAnnouncer.frame(InetAddress.ofLiteral("2001:db8::50"), MAC))
        .asHexString()
        .isEqualToIgnoringCase(
            "33330000000102000000000786dd"
                + ("6000000000203aff" + address + "ff020000000000000000000000000001")
                + ("8800f88620000000" + address + "0201020000000007"));
  }
}
