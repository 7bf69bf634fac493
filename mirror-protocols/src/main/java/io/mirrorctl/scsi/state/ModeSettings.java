package io.mirrorctl.scsi.state;

/**
 * What initiators can change in the mode pages.
 *
 * @param descriptorSense D_SENSE: sense data come in the descriptor format
 * @param writeProtected SWP: writes are refused
 */
public record ModeSettings(boolean descriptorSense, boolean writeProtected) {
  public static final ModeSettings DEFAULT = new ModeSettings(false, false);
}
