package io.mirrorctl.scsi;

import io.mirrorctl.scsi.protocol.CheckCondition;
import io.mirrorctl.scsi.protocol.ScsiResult;
import io.mirrorctl.scsi.protocol.ScsiStatus;
import io.mirrorctl.scsi.protocol.ScsiStatusException;
import io.mirrorctl.scsi.protocol.Sense;
import io.mirrorctl.scsi.state.LunRecord;
import io.mirrorctl.scsi.state.LunRecord.Cause;
import io.mirrorctl.scsi.state.NexusSession;
import io.mirrorctl.scsi.state.PersistentReserveOutRequest;
import io.mirrorctl.scsi.state.PersistentReserveOutRequest.Action;
import io.mirrorctl.scsi.state.Registrant;
import java.nio.ByteBuffer;
import java.util.Arrays;
import java.util.List;
import java.util.Optional;
import java.util.stream.Stream;

/** The commands with which initiators register with a unit and reserve it. */
final class PersistentReserveOutCommands {
  static final List<ScsiCommandDefinition> COMMANDS =
      Stream.concat(
              Arrays.stream(Action.values()).map(PersistentReserveOutCommands::define),
              Stream.of(
                  ScsiCommandDefinition.of(
                      "RESERVE(6)",
                      "16 00000000 00",
                      CommandAccessType.REGISTRATION,
                      PersistentReserveOutCommands::reserve),
                  ScsiCommandDefinition.of(
                      "RELEASE(6)",
                      "17 00000000 00",
                      CommandAccessType.REGISTRATION,
                      PersistentReserveOutCommands::release)))
          .toList();

  private static final int LIST_BYTES = 24;
  private static final int FLAGS_OFFSET = 20;

  /** The SPEC_I_PT flag, which indicates that the parameter list specifies other initiators. */
  private static final int SPEC_I_PT = 0x08;

  /** The ALL_TG_PT flag, which indicates that the initiator registers with all target ports. */
  private static final int ALL_TG_PT = 0x04;

  private PersistentReserveOutCommands() {}

  private static ScsiCommandDefinition define(Action action) {
    return ScsiCommandDefinition.of(
            "PERSISTENT RESERVE OUT, " + action.name().replace('_', ' '),
            "5f/%02x ff 0000 ffffffff 00".formatted(action.code()),
            CommandAccessType.REGISTRATION,
            task -> run(action, task))
        .withDataOut(PersistentReserveOutCommands::listLength);
  }

  private static long listLength(ScsiTask task) throws CheckCondition {
    if (task.cdb().u32(5) != LIST_BYTES) {
      throw new CheckCondition(Sense.LENGTH_ERROR);
    }
    return LIST_BYTES;
  }

  private static ScsiResult run(Action action, ScsiTask task) throws ScsiStatusException {
    PersistentReserveOutRequest request = read(action, task);
    task.changeRecord(
        action.cause(),
        record -> {
          if (record.volatileState().reserved().isPresent()) {
            throw new ScsiStatusException(ScsiStatus.RESERVATION_CONFLICT);
          }
          return record.with(request.apply(record.reservations()));
        });
    return ScsiResult.GOOD;
  }

  /**
   * Parses the parameter list. The APTPL flag is ignored, because registrations are always
   * persistent.
   */
  static PersistentReserveOutRequest read(Action action, ScsiTask task) throws CheckCondition {
    ByteBuffer list = task.data();
    if (list.limit() != LIST_BYTES) {
      throw new CheckCondition(Sense.LENGTH_ERROR);
    }
    if ((list.get(FLAGS_OFFSET) & SPEC_I_PT) != 0) {
      throw new CheckCondition(Sense.invalidParameterField(FLAGS_OFFSET));
    }
    boolean atAllPorts = (list.get(FLAGS_OFFSET) & ALL_TG_PT) != 0;
    return new PersistentReserveOutRequest(
        action,
        task.nexus().session().registrant(),
        atAllPorts ? otherPortRegistrants(task) : List.of(),
        task.cdb().u8(2),
        list.getLong(0),
        list.getLong(8));
  }

  private static List<Registrant> otherPortRegistrants(ScsiTask task) {
    return task.unit().ports(task.port().target()).stream()
        .filter(port -> !port.equals(task.port()))
        .map(port -> new Registrant(task.nexus().initiator(), port))
        .toList();
  }

  private static ScsiResult reserve(ScsiTask task) throws ScsiStatusException {
    NexusSession session = task.nexus().session();
    task.changeRecord(
        Cause.HOLD,
        record -> {
          Optional<NexusSession> holder = record.volatileState().reserved();
          if (hasRegistrations(record)
              || (holder.isPresent() && !isSameNexus(holder.get(), session))) {
            throw new ScsiStatusException(ScsiStatus.RESERVATION_CONFLICT);
          }
          return record.with(record.volatileState().withReservedBy(Optional.of(session)));
        });
    return ScsiResult.GOOD;
  }

  /**
   * Returns whether two sessions connect the same initiator port and target port. A pair of ports
   * has only one session at a time. A new session therefore proves that the old one has ended, even
   * if the end of the old session has not been reported yet.
   */
  private static boolean isSameNexus(NexusSession holder, NexusSession session) {
    return holder.registrant().equals(session.registrant());
  }

  private static boolean hasRegistrations(LunRecord record) {
    return !record.reservations().keys().isEmpty();
  }

  private static ScsiResult release(ScsiTask task) throws ScsiStatusException {
    NexusSession session = task.nexus().session();
    task.changeRecord(
        Cause.HOLD,
        record -> {
          if (hasRegistrations(record)) {
            throw new ScsiStatusException(ScsiStatus.RESERVATION_CONFLICT);
          }
          return record.volatileState().reserved().filter(session::equals).isPresent()
              ? record.with(record.volatileState().withReservedBy(Optional.empty()))
              : record;
        });
    return ScsiResult.GOOD;
  }
}
