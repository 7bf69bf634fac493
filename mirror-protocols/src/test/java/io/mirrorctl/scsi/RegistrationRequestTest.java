package io.mirrorctl.scsi;

import static io.mirrorctl.scsi.state.LunRecords.ALICE;
import static io.mirrorctl.scsi.state.LunRecords.BOB;
import static io.mirrorctl.scsi.state.LunRecords.CAROL;
import static io.mirrorctl.scsi.state.LunRecords.FRESH;
import static io.mirrorctl.scsi.state.LunRecords.by;
import static io.mirrorctl.scsi.state.LunRecords.session;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import ch.qos.logback.classic.Logger;
import ch.qos.logback.classic.spi.ILoggingEvent;
import ch.qos.logback.core.read.ListAppender;
import io.mirrorctl.core.RandomValues;
import io.mirrorctl.scsi.protocol.CheckCondition;
import io.mirrorctl.scsi.protocol.ScsiStatusException;
import io.mirrorctl.scsi.protocol.TargetPort;
import io.mirrorctl.scsi.state.LunRecord;
import io.mirrorctl.scsi.state.NexusSession;
import io.mirrorctl.scsi.state.PersistentReserveOutRequest;
import io.mirrorctl.scsi.state.PersistentReserveOutRequest.Action;
import io.mirrorctl.scsi.state.Registrant;
import io.mirrorctl.scsi.state.Reservations;
import java.util.ArrayList;
import java.util.List;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Test;
import org.slf4j.LoggerFactory;

class RegistrationRequestTest {
  /** The nexuses. The last is the first initiator connected through another port. */
  private static final List<NexusSession> NEXUSES = List.of(ALICE, BOB, CAROL, atPort(2, ALICE));

  private static final int COMMANDS = 60;

  /**
   * The number of tries, which is enough to reach each row of the standard's tables; see {@link
   * #randomCommandsCoverEveryOutcome}.
   */
  private static final int TRIES = 400;

  private static NexusSession atPort(int port, NexusSession one) {
    Registrant who = one.registrant();
    return new NexusSession(
        new Registrant(who.initiator(), new TargetPort(who.port().target(), port)), one.head(), 9);
  }

  @Test
  void randomCommandsFollowTheTablesOfTheStandard() {
    RandomValues.times(TRIES, draw -> compare(draw, new ArrayList<>()));
  }

  @Test
  void randomCommandsCoverEveryOutcome() {
    List<String> seen = new ArrayList<>();
    RandomValues.times(100, draw -> compare(draw, seen));
    assertThat(seen)
        .contains("GOOD", "RESERVATION_CONFLICT", "5/2400", "5/2600", "5/2604")
        .contains("6/2a03", "6/2a04", "6/2a05")
        .contains("type 1", "type 3", "type 5", "type 6", "type 7", "type 8");
  }

  private static void compare(RandomValues draw, List<String> seen) {
    var model = new ReservationModel();
    LunRecord record = FRESH;
    var attentions = NEXUSES.stream().map(nexus -> new UnitAttentions()).toList();
    var trace = new StringBuilder();
    for (int i = 0; i < COMMANDS; i++) {
      int who = draw.between(0, NEXUSES.size() - 1);
      NexusSession requester = NEXUSES.get(who);
      Action action = draw.oneOf(Action.values());
      int type = draw.between(0, 9);
      long key = draw.anyBoolean() ? model.keys.getOrDefault(who, 0L) : draw.between(0, 3);
      long actionKey = draw.between(0, 3);
      trace.append(who).append(' ').append(action).append(" type ").append(type);
      List<Integer> others = draw.anyBoolean() ? otherPorts(who) : List.of();
      trace.append(" key ").append(key).append(", ").append(actionKey);
      trace.append(" also for ").append(others).append('\n');

      String expected = model.execute(who, others, action.code(), type, key, actionKey);
      List<Registrant> also = others.stream().map(one -> NEXUSES.get(one).registrant()).toList();
      var request =
          new PersistentReserveOutRequest(
              action, requester.registrant(), also, type, key, actionKey);
      LunRecord old = record;
      String outcome = "GOOD";
      try {
        record =
            old.with(request.apply(old.reservations())).nextVersion(by(action.cause(), requester));
      } catch (ScsiStatusException e) {
        outcome = outcome(e);
      }
      assertThat(outcome).as(trace::toString).isEqualTo(expected);
      seen.add(outcome);
      for (int one = 0; one < NEXUSES.size(); one++) {
        int nexus = one;
        if (outcome.equals("GOOD")) {
          attentions.get(one).add(old, record, NEXUSES.get(one));
        }
        List<String> reported = drainAttentions(attentions.get(one));
        assertThat(reported)
            .as(() -> "told to %d after%n%s".formatted(nexus, trace))
            .isEqualTo(
                model.attentions.getOrDefault(one, List.of()).stream().map("6/"::concat).toList());
        seen.addAll(reported);
      }
      model.attentions.clear();
      compare(record, model, trace);
      seen.add("type " + model.type);
    }
  }

  private static List<Integer> otherPorts(int who) {
    return who == 0 ? List.of(3) : who == 3 ? List.of(0) : List.of();
  }

  private static void compare(LunRecord record, ReservationModel model, CharSequence trace) {
    Reservations reservations = record.reservations();
    assertThat(reservations.generation()).as(trace::toString).isEqualTo(model.generation);
    assertThat(reservations.held().map(held -> held.type().code()).orElse(0))
        .as(trace::toString)
        .isEqualTo(model.type);
    for (int one = 0; one < NEXUSES.size(); one++) {
      NexusSession nexus = NEXUSES.get(one);
      assertThat(reservations.keys().get(nexus.registrant()))
          .as(trace::toString)
          .isEqualTo(model.keys.get(one));
      assertThat(ScsiCommandAdmissionChecks.conflicts(record, CommandAccessType.READ, nexus))
          .as(() -> "%s reads after%n%s".formatted(nexus, trace))
          .isEqualTo(!model.mayRead(one));
      assertThat(ScsiCommandAdmissionChecks.conflicts(record, CommandAccessType.WRITE, nexus))
          .as(() -> "%s writes after%n%s".formatted(nexus, trace))
          .isEqualTo(!model.mayWrite(one));
    }
  }

  private static List<String> drainAttentions(UnitAttentions attentions) {
    List<String> reported = new ArrayList<>();
    while (true) {
      try {
        attentions.reportNext();
        return reported;
      } catch (CheckCondition e) {
        reported.add(outcome(e));
      }
    }
  }

  private static String outcome(ScsiStatusException e) {
    return e instanceof CheckCondition wrong
        ? "%x/%04x".formatted(wrong.sense().key(), wrong.sense().code())
        : e.status().name();
  }

  @Test
  void aRegistrationBeyondTheLimitIsRefused() {
    Reservations now = Reservations.NONE;
    List<NexusSession> many =
        IntStream.rangeClosed(0, Reservations.MAX_REGISTRATIONS)
            .mapToObj(i -> session("host" + i, i, i))
            .toList();
    String outcome = "GOOD";
    int registered = 0;
    for (NexusSession one : many) {
      try {
        now = register(one, 1).apply(now);
        registered++;
      } catch (ScsiStatusException e) {
        outcome = outcome(e);
      }
    }
    assertThat(registered).isEqualTo(256);
    assertThat(outcome).isEqualTo("5/5504");
  }

  @Test
  void theHostThatHasMostRegistrationsIsNamedWhenAnotherIsRefused() throws ScsiStatusException {
    Reservations now = register(ALICE, 1).apply(Reservations.NONE);
    for (int isid = 1; isid < Reservations.MAX_REGISTRATIONS; isid++) {
      now = register(session("forgetful", isid, isid), 1).apply(now);
    }
    Reservations full = now;
    var lines = new ListAppender<ILoggingEvent>();
    lines.start();
    var log = (Logger) LoggerFactory.getLogger(PersistentReserveOutRequest.class);
    log.addAppender(lines);
    try {
      assertThatThrownBy(() -> register(BOB, 1).apply(full)).isInstanceOf(CheckCondition.class);
    } finally {
      log.detachAppender(lines);
    }
    assertThat(lines.list)
        .map(ILoggingEvent::getFormattedMessage)
        .singleElement()
        .asString()
        .contains("255 belong to forgetful", "CLEAR");
  }

  private static PersistentReserveOutRequest register(NexusSession who, long key) {
    return new PersistentReserveOutRequest(Action.REGISTER, who.registrant(), List.of(), 0, 0, key);
  }
}
