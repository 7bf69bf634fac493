package io.mirrorctl.node.daemon.iscsi;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ArrayRedo;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceFeature;
import io.mirrorctl.core.block.WriteThroughDevice;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.ArrayNoteArea;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.cluster.ClusterMembership;
import io.mirrorctl.node.daemon.arrays.RunningArray;
import io.mirrorctl.node.daemon.arrays.RunningArrayRegistry;
import io.mirrorctl.node.daemon.nbd.LunNbdWriteGuard;
import io.mirrorctl.node.targets.BackingArrayProvider;
import io.mirrorctl.node.targets.LunLabel;
import io.mirrorctl.node.targets.LunLabelStore;
import io.mirrorctl.node.targets.TargetRecord;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.ConcurrentHashMap;
import org.jspecify.annotations.Nullable;

/** The adapter that makes this node's arrays available to its iSCSI targets as LUNs. */
final class NodeBackingArrayProvider implements BackingArrayProvider {
  private static final System.Logger LOG =
      System.getLogger(NodeBackingArrayProvider.class.getName());

  private final RunningArrayRegistry arrays;
  private final LunNbdWriteGuard writeGuard;
  private final LunLabelStore labels;
  private final Optional<ClusterMembership> membership;
  private final boolean writeCache;
  private final Env env;

  /** The checks that decide whether this node's LUNs are allowed to use their arrays. */
  private final Set<AdmissionCheck> admissionChecks = ConcurrentHashMap.newKeySet();

  NodeBackingArrayProvider(
      String node,
      RunningArrayRegistry arrays,
      LunNbdWriteGuard writeGuard,
      Optional<ClusterMembership> membership,
      boolean writeCache,
      Env env) {
    this.arrays = arrays;
    this.writeGuard = writeGuard;
    this.labels = new DiskLabels(node, arrays, membership);
    this.membership = membership;
    this.writeCache = writeCache;
    this.env = env;
    arrays.addStartListener(NodeBackingArrayProvider::maintainLabel);
    arrays.addStartListener(array -> admissionChecks.forEach(lun -> lun.evaluate(array)));
  }

  /**
   * Updates the LUN label of a newly assembled array, so that the label stays valid even if this
   * node crashes. An array can have a label even if this node does not serve it as a LUN. The label
   * is needed if the array is later mapped with {@code target map}.
   */
  private static void maintainLabel(RunningArray array) {
    try {
      array.mirror().note().maintain();
    } catch (IOException e) {
      LOG.log(Level.WARNING, "{0}: cannot check the LUN label: {1}", array.name(), e.getMessage());
    }
  }

  @Override
  public LunLabelStore labels() {
    return labels;
  }

  @Override
  public ArrayProperties find(String name) throws IOException {
    RunningArray array = arrays.find(name);
    if (membership.isPresent() && array.shared().isEmpty()) {
      throw ArrayException.failed(
          ("%s is not a clustered array, but a LUN of a cluster must be available to all"
                  + " its nodes; create a clustered array with mirrorctl create NAME DISK DISK"
                  + " --cluster %s")
              .formatted(name, membership.get().cluster()));
    }
    BlockDevice device = array.clientDevice();
    Set<DeviceFeature> features = device.features();
    return new ArrayProperties(
        array.uuid(),
        device.blockSizes().minimum(),
        device.blockSizes().preferred(),
        features.contains(DeviceFeature.DISCARD) && features.contains(DeviceFeature.DISCARD_ZEROES),
        features.contains(DeviceFeature.READ_ONLY),
        array.request().coherent(),
        array.nonFaultyDisks(),
        array.status().degraded(),
        array.isVolume());
  }

  /**
   * Returns whether the takeover from all dead nodes is complete, so that none of their I/O can
   * still reach the array.
   */
  private boolean isTakeoverComplete(RunningArray array) {
    if (membership.isEmpty() || array.shared().isEmpty()) {
      return true;
    }
    try {
      return membership.get().node().hasTakenOver(array.shared().get());
    } catch (CommandException e) {
      return false;
    }
  }

  @Override
  public BlockDevice openMedium(
      TargetRecord.Lun lun, boolean ordered, Optional<Admission> admission) {
    UUID array = MdUuid.parse(lun.uuid());
    Optional<AdmissionCheck> admissionCheck = admission.map(one -> new AdmissionCheck(array, one));
    admissionCheck.ifPresent(one -> {
      admissionChecks.add(one);
      arrays.find(array).findFirst().ifPresent(one::evaluate);
    });
    BlockDevice device =
        new LunDevice(
            arrays,
            found ->
                lun.canBeServedFrom(found.name(), found.request().readOnly())
                    && (!ordered || found.request().coherent())
                    && (lun.sharedWithNbd() || writeGuard.isExclusive(array))
                    && admissionCheck.stream().allMatch(one -> one.isAdmitted(found)),
            this::isTakeoverComplete,
            () -> admissionCheck.ifPresent(admissionChecks::remove),
            array,
            lun.array(),
            env);
    return new RevocableLunDevice(writeCache ? device : new WriteThroughDevice(device, env), env);
  }

  /**
   * A check of whether a LUN is allowed to use an array. The check can block on disk I/O, so it
   * runs in advance, before the array is put into service.
   */
  private static final class AdmissionCheck {
    private final UUID uuid;
    private final Admission admission;
    private volatile @Nullable RunningArray admittedArray;

    AdmissionCheck(UUID uuid, Admission admission) {
      this.uuid = uuid;
      this.admission = admission;
    }

    synchronized void evaluate(RunningArray array) {
      if (!array.uuid().equals(uuid) || isAdmitted(array)) {
        return;
      }
      try {
        if (admission.admits(new DiskLabels.ArrayLabelStorage(array))) {
          admittedArray = array;
        }
      } catch (IOException e) {
        LOG.log(Level.ERROR, "{0} is not served as a LUN: {1}", array.name(), e.getMessage());
      }
    }

    boolean isAdmitted(RunningArray array) {
      return Objects.equals(admittedArray, array);
    }
  }

  @Override
  public void claim(UUID array) throws IOException {
    writeGuard.claim(array);
  }

  @Override
  public void claimEverywhere(UUID array) throws IOException {
    writeGuard.claimEverywhere(array);
  }

  @Override
  public List<String> claimForRemoteLun(UUID array) {
    return writeGuard.claimElsewhere(array);
  }

  @Override
  public void setAtomicWrites(UUID uuid, boolean enabled, boolean force) throws IOException {
    Optional<RunningArray> array = arrays.find(uuid).findFirst();
    if (array.isPresent()) {
      ArrayRedo redo = array.get().mirror().redo();
      if (enabled) {
        array.get().mirror().incomplete().checkClear("reserve space for atomic writes");
        redo.create(force);
      } else {
        releaseRedoArea(redo, array.get());
      }
    } else if (enabled) {
      throw new IOException("the array is no longer in use on this node");
    }
  }

  private static void releaseRedoArea(ArrayRedo redo, RunningArray array) throws IOException {
    try {
      redo.erase();
    } catch (ArrayException e) {
      if (array.shared().isEmpty()) {
        throw e;
      }
      LOG.log(
          Level.WARNING,
          "{0}: cannot release the space that is reserved for atomic writes: {1}",
          array.name(),
          e.getMessage());
    }
  }

  @Override
  public void release(UUID array) {
    writeGuard.release(array);
  }

  /**
   * The LUN labels of the arrays that this node uses. Each label is stored in a metadata area on
   * the array's disks.
   */
  private record DiskLabels(
      String node, RunningArrayRegistry arrays, Optional<ClusterMembership> membership)
      implements LunLabelStore {

    @Override
    public String owner() throws IOException {
      return membership.isEmpty()
          ? "node " + node
          : "cluster %s %s"
              .formatted(membership.get().cluster(), membership.get().node().clusterId());
    }

    @Override
    public Optional<LabelStorage> of(UUID array) {
      return arrays.find(array).findFirst().map(ArrayLabelStorage::new);
    }

    /** The label storage on the disks of an array that is running or about to start. */
    record ArrayLabelStorage(RunningArray array) implements LabelStorage {

      @Override
      public StoredLabel read() throws IOException {
        Optional<ArrayNoteArea.Note> note = array.mirror().note().read();
        if (note.isEmpty()) {
          return new StoredLabel(0, Optional.empty());
        }

        return new StoredLabel(
            note.get().number(),
            LunLabel.read(note.get(), array.mirror().note().isStale(note.get())));
      }

      @Override
      public long write(Optional<LunLabel> label) throws IOException {
        if (array.request().readOnly()) {
          return 0;
        }
        long number =
            array
                .mirror()
                .note()
                .write(
                    label.map(LunLabel::encode).orElse(""),
                    label.map(LunLabel::attributes).orElse(0));
        if (number == 0 && label.isPresent()) {
          LOG.log(
              Level.WARNING,
              "{0}: the disks have no room for SCSI reservations, which are therefore stored only on this node",
              array.name());
        }
        return number;
      }
    }
  }
}
