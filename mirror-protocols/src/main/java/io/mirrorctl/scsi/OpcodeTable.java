package io.mirrorctl.scsi;

import static io.mirrorctl.scsi.CommandAccessType.IDENTITY;

import io.mirrorctl.core.env.Invariant;
import io.mirrorctl.scsi.protocol.Cdb;
import io.mirrorctl.scsi.protocol.CheckCondition;
import io.mirrorctl.scsi.protocol.Sense;
import java.util.Comparator;
import java.util.List;
import java.util.stream.Stream;
import org.jspecify.annotations.Nullable;

/** The table of all supported SCSI commands. Each entry is defined next to its handler. */
final class OpcodeTable {
  static final Sense INVALID_OPCODE = new Sense(0x5, 0x2000);

  /** All entries, sorted by operation code and service action. */
  static final List<ScsiCommandDefinition> ALL =
      Stream.of(
              AtomicWriteCommands.COMMANDS,
              ReadWriteCommands.COMMANDS,
              CacheCommands.COMMANDS,
              DiagnosticCommands.COMMANDS,
              ExtendedCopy.COMMANDS,
              InquiryAndCapacityCommands.COMMANDS,
              ModeSenseSelectCommands.COMMANDS,
              ProvisioningCommands.COMMANDS,
              RemovableMediumCommands.COMMANDS,
              PersistentReserveInCommands.COMMANDS,
              PersistentReserveOutCommands.COMMANDS,
              SanitizeCommands.COMMANDS,
              SupportedOpcodes.COMMANDS,
              TargetPortGroupCommands.COMMANDS,
              VerifyCommands.COMMANDS,
              WriteSame.COMMANDS)
          .flatMap(List::stream)
          .sorted(
              Comparator.comparingInt(ScsiCommandDefinition::code)
                  .thenComparingInt(ScsiCommandDefinition::serviceAction))
          .toList();

  /** The entry for commands that are not in the table. */
  static final ScsiCommandDefinition UNKNOWN =
      ScsiCommandDefinition.of(
          "unknown command",
          "ff",
          CommandAccessType.NONE,
          task -> {
            throw new CheckCondition(INVALID_OPCODE);
          });

  private static final int MAX_SERVICE_ACTIONS = 32;
  private static final @Nullable ScsiCommandDefinition[][] BY_CODE =
      new ScsiCommandDefinition[256][];

  static {
    for (ScsiCommandDefinition row : ALL) {
      int actions = row.hasServiceAction() ? MAX_SERVICE_ACTIONS : 1;
      if (BY_CODE[row.code()] == null) {
        BY_CODE[row.code()] = new ScsiCommandDefinition[actions];
      }
      ScsiCommandDefinition[] rows = BY_CODE[row.code()];
      Invariant.check(
          rows.length == actions && rows[row.serviceAction()] == null,
          "%s is in the table twice",
          row);
      rows[row.serviceAction()] = row;
    }
  }

  private OpcodeTable() {}

  /**
   * Returns the table entry for a command.
   *
   * @param unit the unit that is to execute the command, or null if there is no unit
   */
  static ScsiCommandDefinition of(Cdb cdb, @Nullable LogicalUnit unit) throws CheckCondition {
    ScsiCommandDefinition row = lookUp(cdb.opcode(), cdb.serviceAction());
    if (unit == null && (row == null || row.access() != IDENTITY)) {
      throw new CheckCondition(Sense.NO_UNIT);
    }
    if (row == null || (unit != null && !row.isSupportedBy(unit))) {
      boolean isAction = unit != null && hasServiceActions(cdb.opcode(), unit);
      throw new CheckCondition(isAction ? Sense.invalidCdbField(1, 4) : INVALID_OPCODE);
    }
    return row;
  }

  /** Returns the table entry for a command, or null if the unit does not support the command. */
  static @Nullable ScsiCommandDefinition find(int opcode, int action, LogicalUnit unit) {
    ScsiCommandDefinition row = lookUp(opcode, action);
    return row != null && row.isSupportedBy(unit) ? row : null;
  }

  /** Returns whether the given operation code has service actions and is supported by the unit. */
  static boolean hasServiceActions(int opcode, LogicalUnit unit) {
    return ALL.stream()
        .anyMatch(row -> row.code() == opcode && row.hasServiceAction() && row.isSupportedBy(unit));
  }

  private static @Nullable ScsiCommandDefinition lookUp(int opcode, int action) {
    ScsiCommandDefinition[] actions = BY_CODE[opcode];
    if (actions == null || actions.length == 1) {
      return actions == null ? null : actions[0];
    }
    return action < MAX_SERVICE_ACTIONS ? actions[action] : null;
  }
}
