package io.mirrorctl.core.format;

/**
 * The features of a superblock that keep clients from using the array's data. All superblocks with
 * the same event count have the same flags.
 *
 * @param incomplete see {@link SuperblockFeature#INCOMPLETE}
 * @param demoted see {@link SuperblockFeature#DEMOTED}
 */
public record DataFlags(boolean incomplete, boolean demoted) {
  public static final DataFlags NONE = new DataFlags(false, false);

  public static DataFlags of(Superblock superblock) {
    return new DataFlags(
        superblock.has(SuperblockFeature.INCOMPLETE), superblock.has(SuperblockFeature.DEMOTED));
  }

  /** Gives a superblock exactly these flags. */
  public void applyTo(Superblock.Builder superblock) {
    superblock.without(SuperblockFeature.INCOMPLETE).without(SuperblockFeature.DEMOTED);
    if (incomplete) {
      superblock.with(SuperblockFeature.INCOMPLETE);
    }
    if (demoted) {
      superblock.with(SuperblockFeature.DEMOTED);
    }
  }
}
