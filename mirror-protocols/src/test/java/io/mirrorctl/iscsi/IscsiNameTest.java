package io.mirrorctl.iscsi;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;

class IscsiNameTest {

  @ParameterizedTest
  @ValueSource(
      strings = {
        "iqn.1993-08.org.debian:01:8e6f1d2c3b4a",
        "iqn.1991-05.com.microsoft:desktop-7.example.com",
        "iqn.1998-01.com.vmware:esx1:123456789:64",
        "iqn.2008-11.org.linux-kvm:my_guest",
        "iqn.2003-01.org.linux-iscsi.build_host.x8664:sn.5d76a1b2c3d4",
        "iqn.2001-04.com.example",
        "eui.02004567a425678d",
        "naa.52004567ba64678d",
        "naa.62004567ba64678d0123456789abcdef"
      })
  void namesOfRealInitiatorsAreValid(String name) {
    assertThat(IscsiName.of(name)).isEqualTo(name);
    assertThat(IscsiName.ofInitiator(name)).isEqualTo(name);
  }

  @ParameterizedTest
  @CsvSource(
      delimiter = '|',
      value = {"Win Server|win_20server", "db,i,0x1|db_2ci_2c0x1", "büro (2)|b_c3_bcro_20_282_29"})
  void anyNameOfAQemuGuestBecomesAnOrdinaryName(String guest, String plain) {
    String qemu = "iqn.2008-11.org.linux-kvm:";
    assertThat(IscsiName.ofInitiator(qemu + guest)).isEqualTo(qemu + plain);
    assertThat(IscsiName.ofInitiator(qemu + plain)).isEqualTo(qemu + plain);
  }

  /** Otherwise different names could decode to the same name. */
  @Test
  void aNameThatWasNotUtf8IsRefused() {
    assertThatThrownBy(() -> IscsiName.ofInitiator("iqn.2008-11.org.linux-kvm:b\ufffdro"))
        .hasMessageContaining("is not a valid iSCSI name");
  }

  @Test
  void namesAreCaseInsensitive() {
    assertThat(IscsiName.of("EUI.02004567A425678D")).isEqualTo("eui.02004567a425678d");
    assertThat(IscsiName.of("iqn.2001-04.com.Example:Disks"))
        .isEqualTo("iqn.2001-04.com.example:disks");
  }

  @ParameterizedTest
  @ValueSource(
      strings = {
        "",
        "disks",
        "iqn.com.example:disks",
        "iqn.2001-13.com.example:disks",
        "iqn.2001-04.:disks",
        "iqn.2001-04.com.example:two disks",
        "iqn.2001-04.com.example:disks,i,0x1",
        "iqn.2001-04.com.example:dïsks",
        "iqn.2001-04.com.example:disks\n",
        "eui.02004567a425678",
        "naa.62004567ba64678d01234567"
      })
  void anInvalidNameIsRefusedWithAnExample(String text) {
    assertThatThrownBy(() -> IscsiName.ofInitiator(text))
        .isInstanceOf(IllegalArgumentException.class);
    assertThatThrownBy(() -> IscsiName.of(text))
        .isInstanceOf(IllegalArgumentException.class)
        .hasMessageContaining("such as iqn.2026-01.com.example:disks");
  }

  @Test
  void aNameHas223BytesAtMost() {
    String name = "iqn.2001-04.com.example:" + "d".repeat(199);

    assertThat(IscsiName.of(name)).hasSize(223);
    assertThatThrownBy(() -> IscsiName.of(name + "d")).isInstanceOf(IllegalArgumentException.class);
  }
}
