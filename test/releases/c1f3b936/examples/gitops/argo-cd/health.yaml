# Health checks for PikaClusters, PikaTables and PikaBackups. Merge them into Argo CD's ConfigMap:
#   kubectl patch configmap argocd-cm -n argocd --patch-file examples/gitops/argo-cd/health.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: argocd-cm
  namespace: argocd
data:
  resource.customizations.health.pika.io_PikaCluster: |
    local health = {status = "Progressing", message = "the operator has not looked at it yet"}
    if obj.status == nil or obj.status.conditions == nil then
      return health
    end
    if obj.status.observedGeneration ~= obj.metadata.generation then
      health.message = "the operator has not looked at this change yet"
      return health
    end
    local conditions = {}
    for _, condition in ipairs(obj.status.conditions) do
      conditions[condition.type] = condition
    end
    local function holds(name)
      return conditions[name] ~= nil and conditions[name].status == "True"
    end
    if conditions.Ready ~= nil then
      health.message = conditions.Ready.message
    end
    if holds("Stalled") then
      health.status = "Degraded"
      health.message = conditions.Stalled.message
    elseif holds("Suspended") then
      health.status = "Suspended"
      health.message = conditions.Suspended.message
    elseif holds("Reconciling") then
      health.message = conditions.Reconciling.message
    elseif holds("Ready") then
      health.status = "Healthy"
    end
    return health
  resource.customizations.health.pika.io_PikaTable: |
    local health = {status = "Progressing", message = "the operator has not looked at it yet"}
    if obj.status == nil or obj.status.conditions == nil then
      return health
    end
    if obj.status.observedGeneration ~= obj.metadata.generation then
      health.message = "the operator has not looked at this change yet"
      return health
    end
    local conditions = {}
    for _, condition in ipairs(obj.status.conditions) do
      conditions[condition.type] = condition
    end
    local function holds(name)
      return conditions[name] ~= nil and conditions[name].status == "True"
    end
    if conditions.Ready ~= nil then
      health.message = conditions.Ready.message
    end
    if holds("Stalled") then
      health.status = "Degraded"
      health.message = conditions.Stalled.message
    elseif holds("Reconciling") then
      health.message = conditions.Reconciling.message
    elseif holds("Ready") then
      health.status = "Healthy"
    end
    return health
  resource.customizations.health.pika.io_PikaBackup: |
    local health = {status = "Progressing", message = "the operator has not looked at it yet"}
    if obj.status == nil or obj.status.conditions == nil then
      return health
    end
    if obj.status.observedGeneration ~= obj.metadata.generation then
      health.message = "the operator has not looked at this change yet"
      return health
    end
    local conditions = {}
    for _, condition in ipairs(obj.status.conditions) do
      conditions[condition.type] = condition
    end
    local function holds(name)
      return conditions[name] ~= nil and conditions[name].status == "True"
    end
    if conditions.Ready ~= nil then
      health.message = conditions.Ready.message
    end
    if holds("Stalled") then
      health.status = "Degraded"
      health.message = conditions.Stalled.message
    elseif holds("Reconciling") then
      health.message = conditions.Reconciling.message
    elseif holds("Ready") then
      health.status = "Healthy"
    end
    return health
