package io.mirrorctl.cli.soak;

import static org.assertj.core.api.Assertions.assertThatCode;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import org.junit.jupiter.api.Test;

class BlockWriteLedgerTest {
  private final BlockWriteLedger ledger = new BlockWriteLedger(1, 3, 32);

  @Test
  void aReadMustReturnTheAcknowledgedWriteOrANewerOne() {
    var old = ledger.beginWrite(3, 1);
    ledger.acknowledge(old);
    var acknowledged = ledger.beginWrite(3, 1);
    ledger.acknowledge(acknowledged);
    var inFlight = ledger.beginWrite(3, 1);

    assertThatCode(() -> read(3, ledger.data(acknowledged))).doesNotThrowAnyException();
    assertThatCode(() -> read(3, ledger.data(inFlight))).doesNotThrowAnyException();
    assertThatThrownBy(() -> read(3, ledger.data(old))).hasMessageContaining("holds write 1");
    assertThatThrownBy(() -> read(3, new byte[BlockWriteLedger.BLOCK]))
        .hasMessageContaining("holds write 0");
  }

  @Test
  void dataThatWasReadOnceMustNotRevert() {
    var acknowledged = ledger.beginWrite(0, 1);
    ledger.acknowledge(acknowledged);
    var unanswered = ledger.beginWrite(0, 1);
    read(0, ledger.data(unanswered));

    assertThatThrownBy(() -> read(0, ledger.data(acknowledged)))
        .hasMessageContaining("holds write 1");
  }

  @Test
  void aReadMayReturnTheDataThatWasCurrentWhenItBegan() {
    var first = ledger.beginWrite(0, 2);
    ledger.acknowledge(first);
    var floor = ledger.floor(0, 2);
    var second = ledger.beginWrite(0, 2);
    ledger.acknowledge(second);

    assertThatCode(() -> ledger.check(floor, ledger.data(first), "n1")).doesNotThrowAnyException();
  }

  @Test
  void aTornOrMisplacedSectorIsAViolation() {
    var write = ledger.beginWrite(16, 1);
    byte[] torn = ledger.data(write);
    torn[4095] ^= 1;
    byte[] elsewhere = ledger.data(ledger.beginWrite(17, 1));

    assertThatThrownBy(() -> read(16, torn)).hasMessageContaining("does not hold a complete write");
    assertThatThrownBy(() -> read(16, elsewhere))
        .hasMessageContaining("does not hold a complete write");
  }

  @Test
  void sectorsOfAWriteInFlightMayBeOldOrNew() {
    var before = ledger.beginWrite(5, 1);
    ledger.acknowledge(before);
    byte[] mixed = ledger.data(before);
    System.arraycopy(ledger.data(ledger.beginWrite(5, 1)), 512, mixed, 512, 512);

    assertThatCode(() -> read(5, mixed)).doesNotThrowAnyException();
  }

  private void read(int block, byte[] found) {
    ledger.check(ledger.floor(block, 1), found, "n1");
  }
}
