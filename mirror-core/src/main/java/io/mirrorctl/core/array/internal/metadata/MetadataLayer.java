package io.mirrorctl.core.array.internal.metadata;

import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.internal.io.MemberWriteDispatcher;
import io.mirrorctl.core.array.internal.member.MemberLayer;
import io.mirrorctl.core.array.internal.membership.ArrayContext;
import io.mirrorctl.core.array.internal.membership.MemberSet;
import io.mirrorctl.core.array.internal.membership.MemberSetManager;
import io.mirrorctl.core.array.internal.membership.MembershipLayer;
import io.mirrorctl.core.bitmap.WriteIntentBitmap;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapGeometry;
import io.mirrorctl.core.format.BitmapHeader;
import io.mirrorctl.core.format.BitmapKind;
import java.util.function.Consumer;

/** The components that maintain the superblocks and the bitmap slots on the members. */
public record MetadataLayer(
    WriteIntentBitmap bitmap,
    BitmapSlotStorage storage,
    SuperblockWriter superblocks,
    MetadataAreaLocator areas,
    DiskIdentityMonitor identityMonitor) {

  /**
   * Creates the layer, and registers it with the lower layers so that it records member changes and
   * lost writes.
   *
   * @param header the bitmap header for this node's slot
   * @param onSwitch called with the new set of members after each change
   */
  public static MetadataLayer create(
      ArrayContext context,
      MemberLayer member,
      MembershipLayer membership,
      MemberWriteDispatcher writes,
      BitmapGeometry geometry,
      BitmapHeader header,
      Consumer<MemberSet> onSwitch) {
    BitmapKind kind = context.kind();
    ClusterPort cluster = context.cluster();
    Env env = context.env();
    MemberSetManager members = membership.members();
    boolean isShared = cluster.isShared();
    boolean readOnly = context.options().readOnly();

    boolean inMemory = kind == BitmapKind.NONE || readOnly;
    var storage = new BitmapSlotStorage(writes, members, cluster.slot(), geometry, inMemory);
    var bitmap = new WriteIntentBitmap(geometry, header, storage, env);
    boolean isSoleWriter = !isShared && !readOnly;
    var verifier =
        new MemberMetadataVerifier(members, bitmap, cluster.slot(), isShared, isSoleWriter);
    var identityMonitor =
        new DiskIdentityMonitor(members, verifier, isShared, context.events(), env.ticker());
    var superblocks = new SuperblockWriter(kind, member.sectorSize(), env);
    var applier =
        new MemberSetChangeApplier(
            context.access(),
            kind,
            members,
            membership.resyncCoordinator(),
            writes,
            bitmap,
            storage,
            superblocks,
            context.events(),
            cluster,
            env,
            onSwitch);

    members.committer().setApplier(applier);
    writes.setLossListener(bitmap::markDirtyUntracked);
    storage.setDiskCheck(identityMonitor::check);
    return new MetadataLayer(
        bitmap, storage, superblocks, new MetadataAreaLocator(kind, bitmap), identityMonitor);
  }
}
