package io.mirrorctl.scsi.protocol;

/** An exception that ends a command with the status CHECK CONDITION. */
public final class CheckCondition extends ScsiStatusException {
  private static final long serialVersionUID = 1L;

  private final transient Sense sense;

  public CheckCondition(Sense sense) {
    super(ScsiStatus.CHECK_CONDITION, "%x/%04x".formatted(sense.key(), sense.code()));
    this.sense = sense;
  }

  public Sense sense() {
    return sense;
  }
}
