package io.mirrorctl.scsi;

/** Ends a command with CHECK CONDITION. */
final class CheckCondition extends Refusal {
  private static final long serialVersionUID = 1L;

  private final transient Sense sense;

  CheckCondition(Sense sense) {
    super(ScsiStatus.CHECK_CONDITION, "%x/%04x".formatted(sense.key(), sense.code()));
    this.sense = sense;
  }

  Sense sense() {
    return sense;
  }
}
