package io.mirrorctl.core.simulation;

import static org.assertj.core.api.Assertions.assertThatCode;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import org.junit.jupiter.api.Test;

class SectorOracleTest {
  private final SectorOracle oracle = new SectorOracle(1);

  /** Writes the sector once more, durably. */
  private byte[] write() {
    byte[] data = oracle.issue(0, 1, false).array();
    oracle.acknowledge(0, 1, false);
    oracle.onFlushed(oracle.versionsToFlush());
    return data;
  }

  @Test
  void flushedDataMustBePresentUnlessADiskLostItDespiteTheFlush() {
    byte[] first = write();
    byte[] second = write();
    oracle.onPowerCut();
    assertThatThrownBy(() -> oracle.checkAfterPowerCut(first)).hasMessageContaining("version 1");
    oracle.onFlushedDataLost(0, first);
    assertThatCode(() -> oracle.checkAfterPowerCut(first)).doesNotThrowAnyException();
    assertThatCode(() -> oracle.checkAfterPowerCut(second)).doesNotThrowAnyException();
  }

  @Test
  void aChangeOfAnySingleByteMakesASectorTorn() {
    byte[] data = write();
    for (int at = 0; at < data.length; at++) {
      byte[] torn = data.clone();
      torn[at] ^= 1;
      assertThatThrownBy(() -> oracle.checkAfterCrash(torn))
          .hasMessageEndingWith(" " + Math.max(16, at / 16 * 16));
    }
  }

  @Test
  void onlyDataThatNoOtherMemberHadMayBeLostWithAMember() {
    byte[] first = write();
    byte[] second = oracle.issue(0, 1, false).array();
    oracle.checkRead(0, second, oracle.minReadVersions(0, 1));
    oracle.onMemberLost(second, second);
    assertThatThrownBy(() -> oracle.checkAfterCrash(first)).hasMessageContaining("version 1");
    oracle.onMemberLost(first, second);
    assertThatThrownBy(() -> oracle.checkAfterCrash(first)).hasMessageContaining("version 1");
    oracle.onMemberLost(second, first);
    assertThatCode(() -> oracle.checkAfterCrash(first)).doesNotThrowAnyException();
    byte[] older = new byte[first.length];
    assertThatThrownBy(() -> oracle.checkAfterCrash(older)).hasMessageContaining("is due");
  }
}
