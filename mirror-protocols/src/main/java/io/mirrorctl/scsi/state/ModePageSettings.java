package io.mirrorctl.scsi.state;

/**
 * The mode page settings that initiators can change.
 *
 * @param descriptorSense D_SENSE: whether sense data uses the descriptor format
 * @param writeProtected SWP: whether writes are refused
 */
public record ModePageSettings(boolean descriptorSense, boolean writeProtected) {
  public static final ModePageSettings DEFAULT = new ModePageSettings(false, false);
}
