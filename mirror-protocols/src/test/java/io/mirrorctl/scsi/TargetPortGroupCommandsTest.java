package io.mirrorctl.scsi;

import static io.mirrorctl.scsi.Initiator.bytes;
import static io.mirrorctl.scsi.Initiator.outcome;
import static io.mirrorctl.scsi.protocol.AccessState.NON_OPTIMIZED;
import static io.mirrorctl.scsi.protocol.AccessState.STANDBY;
import static io.mirrorctl.scsi.protocol.AccessState.TRANSITIONING;
import static io.mirrorctl.scsi.protocol.AccessState.UNAVAILABLE;
import static java.nio.charset.StandardCharsets.US_ASCII;
import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.base.Ticker;
import io.mirrorctl.core.RandomValues;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.scsi.protocol.AccessState;
import io.mirrorctl.scsi.protocol.PortGroup;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HexFormat;
import java.util.List;
import java.util.concurrent.atomic.AtomicLong;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;

/** Tests a unit that initiators reach through two heads, as seen from one of the heads. */
class TargetPortGroupCommandsTest {
  private static final String READY = "00 00000000 00";
  private static final String REPORT = "a3 0a 00000000 000000ff 00 00";
  private static final String REPORT_EXTENDED = "a3 2a 00000000 000000ff 00 00";

  private final AtomicLong time = new AtomicLong();
  private final MemoryDisk disk = new MemoryDisk(1 << 20);
  private TwoHeads heads;
  private ScsiTarget target;
  private Initiator first;
  private Initiator second;

  /** Connects an initiator to each head. */
  private void connect(AccessState nonMasterState) {
    heads = new TwoHeads(nonMasterState);
    target = Initiator.targetOf(disk, heads, env());
    first = new Initiator(target, 1, 1);
    second = new Initiator(target, 2, 2);
  }

  private Env env() {
    Env system = Env.system();
    var ticker =
        new Ticker() {
          @Override
          public long read() {
            return time.get();
          }
        };
    return new Env(ticker, system.wallClock(), system.random(), system.io(), system.timer());
  }

  private void advanceClock(Duration duration) {
    time.addAndGet(duration.toNanos());
  }

  private static String set(Initiator by, int group, int state) {
    byte[] list = {0, 0, 0, 0, (byte) state, 0, 0, (byte) group};
    return outcome(by.run("a4 0a 00000000 00000008 00 00", list));
  }

  @Test
  void eachCommandIsAcceptedInTheStatesOfItsTableRow() {
    for (ScsiCommandDefinition row : OpcodeTable.ALL) {
      String command = "%02x".formatted(row.code());
      String name =
          row.hasServiceAction() ? "%s/%x".formatted(command, row.serviceAction()) : command;
      for (AccessState state : AccessState.values()) {
        assertThat(row.isAcceptedIn(state))
            .as("%s in state %s", row, state)
            .isEqualTo(PortGroupsModel.accepts(state.code(), name));
      }
    }
  }

  @ParameterizedTest
  @EnumSource(names = {"OPTIMIZED", "NON_OPTIMIZED", "STANDBY", "UNAVAILABLE"})
  void randomHeadsAndCommandsFollowTheTablesOfTheStandard(AccessState nonMasterState) {
    List<String> seen = new ArrayList<>();
    RandomValues.times(60, draw -> compare(draw, nonMasterState, seen));
    assertThat(seen)
        .contains("GOOD", "2/040a", "2/040c", "6/2a06", "6/2a07", "4/670a", "5/2600")
        .contains("set GOOD");
    assertThat(seen.contains("2/040b")).isEqualTo(nonMasterState == STANDBY);
  }

  private void compare(RandomValues draw, AccessState nonMasterState, List<String> seen) {
    connect(nonMasterState);
    var model = new PortGroupsModel(nonMasterState.code());
    var trace = new StringBuilder();
    for (int i = 0; i < 60; i++) {
      int head = draw.between(1, 2);
      Initiator one = head == 1 ? first : second;
      switch (draw.between(0, 6)) {
        case 0 -> {
          AccessState state = draw.anyBoolean() ? TRANSITIONING : UNAVAILABLE;
          trace.append(head).append(" is ").append(state).append('\n');
          heads.force(head, state);
          model.force(head, state.code());
        }
        case 1 -> {
          trace.append(head).append(" is free\n");
          heads.free(head);
          model.free(head);
        }
        case 2 -> {
          drainAttentions(one, head, model, trace);
          int group = draw.between(1, 2);
          int state = draw.oneOf(new Integer[] {0, 0, 1, 2, 3, 4, 14, 15});
          trace.append("%d wants %d to be %d%n".formatted(head, group, state));
          if (model.execute(head, "a4/a").equals("GOOD")) {
            String outcome = set(one, group, state);
            assertThat(outcome).as(trace::toString).isEqualTo(model.set(head, group, state));
            seen.add(outcome);
            seen.add("set " + outcome);
          }
        }
        case 3 -> {
          drainAttentions(one, head, model, trace);
          assertThat(report(one, REPORT)).as(trace::toString).isEqualTo(model.report(false));
          assertThat(report(one, REPORT_EXTENDED))
              .as(trace::toString)
              .isEqualTo(model.report(true));
        }
        case 4 -> seen.add(compare(one, head, "1a 08 3f 00 ff 00", "1a", model, trace));
        case 5 -> seen.add(compare(one, head, "28 00 00000000 00 0001 00", "28", model, trace));
        default -> seen.add(compare(one, head, READY, "00", model, trace));
      }
      advanceClock(Duration.ofMinutes(1)); // Let enough time pass that no command is busy.
    }
  }

  private static String report(Initiator by, String cdb) {
    return HexFormat.of().formatHex(bytes(by.run(cdb)));
  }

  private void drainAttentions(
      Initiator one, int head, PortGroupsModel model, StringBuilder trace) {
    while (compare(one, head, REPORT, "a3/a", model, trace).startsWith("6/")) {}
  }

  private String compare(
      Initiator one,
      int head,
      String cdb,
      String name,
      PortGroupsModel model,
      StringBuilder trace) {
    trace.append("%d sends %s%n".formatted(head, name));
    String outcome = one.outcome(cdb);
    if (outcome.equals("BUSY")) { // The state has just begun to change.
      advanceClock(Duration.ofSeconds(3));
      outcome = one.outcome(cdb);
    }
    assertThat(outcome).as(trace::toString).isEqualTo(model.execute(head, name));
    return outcome;
  }

  @Test
  void aGroupInTransitionIsBusyAtFirst() {
    connect(NON_OPTIMIZED);
    heads.force(2, TRANSITIONING);
    assertThat(second.outcome(READY)).isEqualTo("BUSY");
    advanceClock(Duration.ofMillis(1900));
    assertThat(second.outcome(READY)).isEqualTo("BUSY");
    assertThat(second.outcome(REPORT)).isEqualTo("6/2a06");
    assertThat(second.outcome(REPORT)).isEqualTo("GOOD");
    advanceClock(Duration.ofMillis(100));
    assertThat(second.outcome(READY)).isEqualTo("2/040a");
  }

  @Test
  void aRefusedWriteFetchesNoDataAndChangesNothing() {
    connect(STANDBY);
    ScsiCommand write = second.take("2a 00 00000000 00 0001 00");
    assertThat(write.dataOutLength()).isZero();
    assertThat(outcome(write.execute(null, Initiator.UNTIMED_CALLER))).isEqualTo("2/040b");
    assertThat(disk.takeCalls()).isEmpty();
  }

  @Test
  void theAccessStateTakesPrecedenceOverAReservation() {
    connect(STANDBY);
    assertThat(first.outcome("16 00000000 00")).isEqualTo("GOOD");
    // The reservation conflict is reported on the other path.
    assertThat(second.outcome(READY)).isEqualTo("2/040b");
    assertThat(second.outcome("1a 08 3f 00 ff 00")).isEqualTo("RESERVATION_CONFLICT");
  }

  @Test
  void requestSenseReportsTheStateOfItsPath() {
    connect(UNAVAILABLE);
    byte[] sense = bytes(second.run("03 00 0000 ff 00"));
    assertThat(sense[2]).isEqualTo((byte) 2);
    assertThat(sense).containsSequence(4, 0x0c);
    assertThat(bytes(first.run("03 00 0000 ff 00"))[2]).isZero();
  }

  /**
   * Otherwise, two hosts that each reach a different head would move the unit back and forth
   * forever.
   */
  @Test
  void aMasterThatAnInitiatorHasChosenStaysForAWhile() {
    connect(STANDBY);
    assertThat(set(second, 2, 0)).isEqualTo("GOOD");
    first.drainAttentions(target);
    assertThat(first.outcome(READY)).isEqualTo("2/040b");
    assertThat(set(first, 1, 0)).isEqualTo("BUSY");
    assertThat(set(first, 2, 0)).as("what is so already").isEqualTo("GOOD");
    assertThat(set(second, 1, 0)).as("its own choice").isEqualTo("GOOD");
    assertThat(set(second, 2, 0)).isEqualTo("GOOD");
    advanceClock(Duration.ofSeconds(30));
    first.drainAttentions(target);
    assertThat(set(first, 1, 0)).isEqualTo("GOOD");
    assertThat(first.outcome(READY)).isEqualTo("GOOD");
  }

  /** A waiting host would needlessly hold back all its requests for the disk. */
  @Test
  void aHostWithAnActivePathDoesNotWaitForAnotherHostsChoice() {
    connect(NON_OPTIMIZED);
    assertThat(set(second, 2, 0)).isEqualTo("GOOD");
    first.drainAttentions(target);
    assertThat(set(first, 1, 0)).isEqualTo("GOOD");
    assertThat(set(first, 2, 0)).as("nothing has moved").isEqualTo("GOOD");
    assertThat(first.outcome(READY)).isEqualTo("GOOD");
  }

  @Test
  void anUnregisteredInitiatorCannotChooseTheMasterOfAReservedUnit() {
    connect(STANDBY);
    byte[] register = new byte[24];
    register[15] = 5;
    assertThat(outcome(first.run("5f 00 00 0000 00000018 00", register))).isEqualTo("GOOD");
    byte[] reserve = new byte[24];
    reserve[7] = 5;
    assertThat(outcome(first.run("5f 01 05 0000 00000018 00", reserve))).isEqualTo("GOOD");
    assertThat(set(second, 2, 0)).isEqualTo("RESERVATION_CONFLICT");
  }

  @Test
  void aListThatNamesNoGroupOrIsCutShortIsRefused() {
    connect(NON_OPTIMIZED);
    String set = "a4 0a 00000000 %08x 00 00";
    assertThat(first.details(set.formatted(6))).isEqualTo("5/2400 in byte 6");
    assertThat(first.details(set.formatted(0x10000))).isEqualTo("5/2400 in byte 6");
    assertThat(first.details(set.formatted(0))).isEqualTo("GOOD");
    assertThat(outcome(first.run(set.formatted(4), new byte[4]))).isEqualTo("GOOD");
    assertThat(outcome(first.run(set.formatted(12), new byte[8]))).isEqualTo("5/1a00");
    assertThat(Initiator.details(first.run(set.formatted(8), new byte[8])))
        .isEqualTo("5/2600 in parameter 6");
    byte[] both = {0, 0, 0, 0, 1, 0, 0, 1, 0, 0, 0, 2};
    assertThat(outcome(first.run(set.formatted(12), both))).isEqualTo("GOOD");
    byte[] neither = {0, 0, 0, 0, 1, 0, 0, 1, 1, 0, 0, 2};
    assertThat(outcome(first.run(set.formatted(12), neither))).isEqualTo("5/2600");
  }

  @Test
  void bothHeadsDescribeTheUnitIdenticallyExceptForTheirPorts() {
    connect(STANDBY);
    assertThat(bytes(first.run("12 00 00 00ff 00"))[5]).isEqualTo((byte) 0x38);
    String ports = report(first, "12 01 88 ffff 00");
    assertThat(ports)
        .isEqualTo(report(second, "12 01 88 ffff 00"))
        .contains(hex("iqn.2026-01.test:disks,t,0x0001"))
        .contains(hex("iqn.2026-01.test:disks,t,0x0002"));
    assertThat(report(second, "12 01 83 ffff 00"))
        .contains("5194000400000002" + "5195000400000002")
        .isEqualTo(
            report(first, "12 01 83 ffff 00")
                .replace("0000000151950004" + "00000001", "0000000251950004" + "00000002")
                .replace(hex("t,0x0001"), hex("t,0x0002")));
  }

  private static String hex(String text) {
    return HexFormat.of().formatHex(text.getBytes(US_ASCII));
  }

  @Test
  void aRegistrationAtAllPortsCountsAtBothHeads() {
    connect(NON_OPTIMIZED);
    var otherPath = new Initiator(target, 1, 2);
    byte[] register = new byte[24];
    register[15] = 5;
    register[20] = 0x04;
    assertThat(outcome(first.run("5f 00 00 0000 00000018 00", register))).isEqualTo("GOOD");
    byte[] status = bytes(first.run("5e 03 0000000000 00ff 00"));
    assertThat(status[8 + 19]).isEqualTo((byte) 2);
    byte[] reserve = new byte[24];
    reserve[7] = 5;
    assertThat(outcome(first.run("5f 01 05 0000 00000018 00", reserve))).isEqualTo("GOOD");
    String write = "2a 00 00000000 00 0001 00";
    assertThat(outcome(otherPath.run(write, new byte[512]))).isEqualTo("GOOD");
    assertThat(outcome(second.run(write, new byte[512]))).isEqualTo("RESERVATION_CONFLICT");
  }

  /**
   * Initiators query TPGS only once, so the unit must report it before the second head has joined.
   */
  @Test
  void aHeadThatJoinsLaterIsReported() {
    connect(STANDBY);
    var alone = new PortGroup(1, AccessState.OPTIMIZED, true, List.of(1));
    heads.only(alone);
    assertThat(first.outcome(REPORT)).isEqualTo("6/2a06");
    assertThat(report(first, REPORT)).isEqualTo("0000000c" + "808f00010000000100000001");
    assertThat(bytes(first.run("12 00 00 00ff 00"))[5]).isEqualTo((byte) 0x38);
    assertThat(second.outcome(READY)).isEqualTo("6/2a06");
    assertThat(second.outcome(READY)).isEqualTo("2/040c");

    heads.only();
    assertThat(first.outcome(READY)).isEqualTo("6/2a06");
    assertThat(first.outcome(READY)).isEqualTo("GOOD");
    assertThat(second.outcome(READY)).isEqualTo("6/2a06");
    assertThat(second.outcome(READY)).isEqualTo("2/040b");
  }

  @Test
  void aUnitWithOneHeadHasNoGroups() {
    var one = new Initiator(Initiator.targetOf(disk, 512), 1);
    assertThat(one.details(REPORT)).isEqualTo("5/2400 in byte 1 bit 4");
    assertThat(one.details("a4 0a 00000000 00000008 00 00")).isEqualTo("5/2000");
    assertThat(bytes(one.run("12 00 00 00ff 00"))[5]).isEqualTo((byte) 0x08);
  }
}
