# Containers, Kubernetes, infrastructure as code, and the clients of cloud providers.

wrappers:
  - effect: unknown
    commands:
      - docker|podman|nerdctl exec *
      - docker|podman compose exec|run *
      - docker-compose exec|run *
    remote: true
  - effect: deploy
    commands: [kubectl|oc exec --, heroku run, railway run]
    remote: true
  - effect: credentials
    commands: [aws-vault exec --, doppler|op|infisical run --]

options:
  docker|podman|nerdctl|docker-compose:
    text: ^-H --host --context --file ^-p --project-name --profile -e --env -u --user -w --workdir --name --format --filter
    mention: --volume --mount --env-file
  kubectl|oc|helm|k: { text: -n --namespace --context --kube-context --kubeconfig --cluster -l --selector -o --output -c }
  terraform|tofu|terragrunt: { directory: -chdir, text: -var -var-file -target -out }
  aws: { text: --region --profile --output --query --endpoint-url }
  gcloud|gsutil|az: { text: --project --region --zone --format --filter --subscription --query -o }
  heroku|fly|flyctl: { text: -a --app }

rules:
  - effect: inspect
    commands: [kubectl|oc|k|helm --dry-run=client|--dry-run=server, aws s3 --dryrun]
    examples: [kubectl apply --dry-run=client -f app.yaml]

  - effect: destroy
    commands:
      - docker|podman|nerdctl ... prune
      - docker|podman|nerdctl volume|stack|service|secret rm|remove
      - docker|podman|nerdctl rm|rmi -f|--force|-v
      - docker|podman|nerdctl container|image rm -f|--force|-v
      - docker|podman|docker-compose ... down|rm -v|--volumes|--rmi
      - kubectl|oc|k ... delete|drain
      - kubectl|oc|k apply|replace --prune|--force
      - helm|helmfile ... uninstall|delete|del|un|destroy
      - terraform|tofu|terragrunt|pulumi|cdk|cdktf|vagrant ... destroy|down
      - terraform|tofu|terragrunt ... apply -destroy|--destroy|-replace
      - terraform|tofu|terragrunt|pulumi ... state|workspace|stack rm|delete|push
      - aws * delete*|batch-delete*|terminate*|remove*|purge*|deregister*|schedule-key-deletion|rm|rb|mv|close-account
      - aws s3 sync --delete
      - gsutil|rclone|mc|s3cmd|azcopy ... rm|rb|del|delete|deletefile|purge|remove|sync
      - gsutil|gcloud ... rsync -d|--delete-unmatched*
      - gcloud|az|doctl|oci|eksctl|hcloud|linode-cli|kind|minikube|argocd|flux|velero ... delete*|rm|remove|purge|destroy|uninstall
      - heroku *:destroy|*:reset|*:delete|destroy|*:restore
      - firebase *:delete|*:remove|*:disable
      - fly|flyctl|vercel|netlify|wrangler|serverless|sls|sam|sst|railway|supabase|vault|consul|nomad|etcdctl ... destroy|delete|del|*:delete|rm|remove|reset|purge|down
    examples: [aws rds delete-db-instance --db-instance-identifier shop, kubectl -n prod delete pod api, terraform destroy,
      docker compose down -v, gcloud sql instances delete shop, "docker exec db psql -c 'DROP TABLE users'",
      ssh host 'rm -rf /srv']

  - effect: credentials
    commands:
      - kubectl|oc|k get|describe ... secret*|*,secret*
      - kubectl|oc|k config view --raw|--flatten
      - kubectl|oc|k create token
      - terraform|tofu|terragrunt output|show -json|-raw
      - terraform|tofu|terragrunt state pull
      - pulumi --show-secrets
      - aws secretsmanager|sts|ecr|kms|configure get-secret*|batch-get-secret*|get-session*|assume*|get-login*|decrypt|get|export*
      - aws --with-decryption
      - aws iam create-access-key
      - gcloud ... print-*-token|access|get-credentials
      - az ... get-access-token|get-credentials|show-connection-string|secret|keys|credential
      - heroku config|config:get|auth:token|pg:credentials*
      - vercel|netlify env*
      - vault read|kv|token|login
      - docker|podman|docker-credential-* login|get
    examples: [kubectl get secret db -o yaml, aws secretsmanager get-secret-value --secret-id db]

  - effect: inspect
    commands:
      - docker|podman|nerdctl ps|images|logs|version|info|stats|top|history|port
      - docker|podman|nerdctl * ls|ps|logs|df|version
      - docker-compose ps|logs
      - kubectl|oc|k get|describe|logs|top|explain|version|diff|events|api-resources|api-versions|cluster-info|kustomize|wait
      - kubectl|oc|k config|rollout|auth current-context|get-contexts|status|history|can-i
      - helm list|ls|status|history|show|search|version
      - terraform|tofu|terragrunt version|providers|graph
      - terraform|tofu|terragrunt state|workspace list
      - aws * describe-*|list-*|ls|get-caller-identity|help|tail|filter-log-events
      - gcloud|az|doctl|fly|flyctl|vercel|heroku ... list|ls|describe|show|status|logs|version|whoami $
      - gcloud|az ... describe|show * $
      - gsutil ls|du
    examples: [kubectl get pods -n prod, aws ec2 describe-instances, docker ps]

  - effect: deploy
    commands:
      - docker|podman|nerdctl ... push
      - docker|podman|nerdctl --push
    examples: [docker push example/shop]

  - effect: system
    commands: ["docker|podman|nerdctl run|create --privileged|--pid|--cap-add", "docker|podman run ... /:*|*docker.sock*"]
    examples: ["docker run -v /:/host alpine sh"]

  - effect: build
    commands:
      - docker|podman|nerdctl build|buildx
      - docker|podman compose build|up|start|stop|restart|down|pull
      - docker-compose build|up|start|stop|restart|down|pull
      - terraform|tofu|terragrunt fmt|validate|plan|init !-migrate-state|-force-copy
      - helm lint|template|dependency|package
      - kustomize build
      - cdk|pulumi synth|diff|preview
      - wrangler|sam dev|types|build|validate
    examples: [docker compose up -d, terraform plan]

  - effect: network
    commands: [kubectl|oc|k port-forward|config, aws * get-*|head-*|query|scan, docker|podman pull, terraform|tofu output|show]
    examples: [aws lambda get-function --function-name api]

  - effect: deploy
    commands:
      - kubectl|oc|k|helm|helmfile|terraform|tofu|terragrunt|pulumi|cdk|cdktf|ansible|ansible-playbook|argocd|flux|eksctl
      - aws|gcloud|gsutil|az|doctl|oci|hcloud|rclone|s3cmd|azcopy|vault|consul|nomad
      - heroku|fly|flyctl|vercel|netlify|wrangler|firebase|serverless|sls|sam|sst|railway|kamal|cap|eb|stripe
    operands: [words]
    examples: [kubectl apply -f app.yaml, terraform apply -auto-approve, vercel --prod]
